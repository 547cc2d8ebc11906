#if TLS
    import Testing

    @testable import Lockstep
    @testable import LockstepFixtures

    @Suite("A cluster over TLS", .timeLimit(.minutes(2)))
    struct TLSClusterTests {
        private let cluster: ClusterFixture
        private let certificates: TestCertificates

        init() throws {
            var cluster = ClusterFixture(size: 3, seeds: NodeAddress.free(2))
            let certificates = try TestCertificates(of: cluster.name)
            cluster.security = certificates.security
            self.cluster = cluster
            self.certificates = certificates
        }

        @Test("Every member runs every update over TLS")
        func everyMemberRunsEveryUpdate() async throws {
            try await cluster.runUpdatesOfAll()
        }

        @Test("A client connects and calls over TLS")
        func clientCalls() async throws {
            let nodes = try await cluster.found()
            _ = try await hostLedger(on: nodes)
            let client = try await cluster.connect()
            #expect(try await client.group(Ledger.self, "ledger").deposit(1, to: "x") == 1)
            await client.close()
            await leave(nodes)
        }

        @Test("Messages that wrap the ring arrive intact over TLS")
        func messagesThatFillTheRingMoreThanOnceArriveWhole() async throws {
            try await cluster.fillTheRing()
        }

        @Test("A TLS cluster survives a member's death and accepts a new member")
        func losesAMemberAndTakesOneIn() async throws {
            var cluster = cluster
            cluster.failureTimeout = .seconds(5)
            let nodes = try await cluster.found()
            let ledgers = try await hostLedger(on: nodes)
            for amount in 1...100 { _ = try await ledgers[2].deposit(amount, to: "x") }
            await nodes[2].membership.leave(isAbrupt: true)
            let view = try await nodes[0].view { $0.members.count == 2 }
            #expect(nodes[0].names(in: view) == ["a", "b"])
            #expect(try await ledgers[0].deposit(1, to: "x") == 5051)
            let late = try await cluster.join("late")
            let ledger = try await late.host("ledger") { Ledger(actorSystem: $0) }
            #expect(try await ledger.deposit(1, to: "x") == 5052)
            #expect(try await ledgers[1].balance(of: "x") == 5052)
            await leave([nodes[0], nodes[1], late])
        }

        // MARK: - Rejected nodes

        @Test("A node of another certificate authority is rejected")
        func aNodeOfAnotherAuthorityIsTurnedAway() async throws {
            var stranger = cluster
            stranger.security = try TestCertificates(of: cluster.name).security
            try await expectToTurnAway(stranger, telling: "authority", logging: "authority")
        }

        @Test("A TLS cluster rejects a plaintext node")
        func aNodeWithoutTLSIsTurnedAway() async throws {
            var stranger = cluster
            stranger.security = { _ in .plaintext }
            try await expectToTurnAway(stranger, telling: "speaks TLS", logging: "does not speak TLS")
        }

        @Test("A plaintext cluster rejects a TLS node")
        func aNodeWithTLSIsTurnedAwayByThoseWithout() async throws {
            var stranger = cluster
            stranger.security = certificates.security
            var open = cluster
            open.security = { _ in .plaintext }
            try await expectToTurnAway(stranger, by: open, telling: "does not speak TLS", logging: "speaks TLS")
        }

        /// A node's join fails, and the cluster goes on.
        private func expectToTurnAway(
            _ stranger: ClusterFixture, by cluster: ClusterFixture? = nil, telling told: String, logging logged: String
        ) async throws {
            let cluster = cluster ?? self.cluster
            let nodes = try await cluster.found()
            let ledgers = try await hostLedger(on: nodes)
            let error = await #expect(throws: LockstepError.self) { try await stranger.join("stranger") }
            #expect(error?.code == .invalidConfiguration)
            #expect(error?.message.contains(told) == true, "\(error?.message ?? "")")
            try await cluster.log.wait(for: "turned away", logged)
            #expect(try await ledgers[1].deposit(5, to: "x") == 5)
            await leave(nodes)
        }
    }
#endif
