import Glibc
import LockstepFabric
import NIOCore
import NIOPosix
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepFixtures
@testable import LockstepNetwork

@Suite("A cluster over TCP", .timeLimit(.minutes(2)))
struct TCPClusterTests {
    private let cluster: ClusterFixture

    init() { cluster = ClusterFixture(size: 3, seeds: NodeAddress.free(3)) }

    @Test("Every member runs every update over TCP")
    func everyMemberRunsEveryUpdate() async throws {
        try await cluster.runUpdatesOfAll()
    }

    @Test("Members without callers acknowledge at once only to the caller, and still read its last update")
    func packetsOfAnAwaitedUpdate() async throws {
        let nodes = try await cluster.found()
        let ledgers = try await hostLedger(on: nodes)
        func sentPackets() -> Int {
            let sockets = cluster.seeds.flatMap { OpenSocket.accepted(at: $0) + OpenSocket.dialed(to: $0) }
            return sockets.reduce(0) { $0 + $1.sentPackets }
        }
        let updates = 1000
        for _ in 0..<updates { _ = try await ledgers[0].deposit(1, to: "x") }
        let before = sentPackets()
        let duration = try await ContinuousClock().measure {
            for _ in 0..<updates { _ = try await ledgers[0].deposit(1, to: "x") }
        }
        // The two other members also send each other a packet every 2 ms.
        let packets = Double(sentPackets() - before) - 2 * (duration / .milliseconds(2))
        #expect(packets / Double(updates) <= 4.8)
        for ledger in ledgers { #expect(try await ledger.balance(of: "x") == 2 * updates) }
        await leave(nodes)
    }

    @Test("A child process inherits neither the port of a node nor its connections")
    func socketsCloseOnExec() async throws {
        let cluster = ClusterFixture(size: 2, seeds: NodeAddress.free(2))
        let nodes = try await cluster.found()
        let flags = (0..<Int32(4096)).filter { descriptor in
            [getsockname, getpeername].contains { name in
                var address = sockaddr()
                var size = socklen_t(MemoryLayout<sockaddr>.size)
                guard name(descriptor, &address, &size) == 0, address.sa_family == AF_INET else { return false }
                let port = SocketAddress(unsafeBitCast(address, to: sockaddr_in.self)).port
                return cluster.seeds.contains { $0.port == port }
            }
        }.map { fcntl($0, F_GETFD) }
        #expect(flags.count >= 4 && !flags.contains(0))
        await leave(nodes)
    }

    @Test("Nodes on one host share memory unless TCP is requested")
    func nodesOfOneHostShareMemoryUnlessTCPIsAskedFor() async throws {
        for (sharesMemory, link, reason) in [
            (false, .tcp, "it is asked for by name"), (true, .sharedMemory, "they are on one host"),
        ] as [(Bool, NodeStatus.Link, String)] {
            var cluster = ClusterFixture(size: 2, seeds: NodeAddress.free(1))
            cluster.sharesMemory = sharesMemory
            let nodes = try await cluster.found()
            let ledgers = try await hostLedger(on: nodes)
            #expect(try await ledgers[0].deposit(5, to: "x") == 5)
            #expect(try await ledgers[1].deposit(1, to: "x") == 6)
            let status = try await nodes[0].status
            #expect(status.members.map(\.link) == [nil, link] && status.members[1].linkReason == reason)
            #expect(status.rdma == nil)
            await leave(nodes)
        }
    }

    @Test("Garbage at a node's port closes only its own connection")
    func garbageClosesOnlyItsOwnConnection() async throws {
        let port = try #require(cluster.seeds.first)
        let nodes = try await cluster.found()
        var strangers: [any StreamSocket] = []
        for purpose in [.rendezvous, .mesh, .polling, .membership] as [StreamPurpose] {
            let stranger = try StreamCaller.test().connect(to: port, for: purpose)
            _ = stranger.send(Array(repeating: 0xFF, count: 1000), numbers: [])
            strangers.append(stranger)
        }
        for stranger in strangers { #expect(await isCutOff(stranger)) }
        let ledgers = try await hostLedger(on: nodes)
        #expect(try await ledgers[1].deposit(5, to: "x") == 5)
        await leave(nodes)
    }

    /// Returns true when the peer has closed the connection, ignoring earlier messages.
    private func isCutOff(_ socket: any StreamSocket) async -> Bool {
        while true {
            switch socket.receive() {
            case .closed: return true
            case .tooLong: return false
            case .message: continue
            case .nothing: try? await Task.sleep(for: .milliseconds(1))
            }
        }
    }

    @Test("The error for an address in use names the address")
    func anAddressThatIsTakenIsSaid() async throws {
        let alone = ClusterFixture(size: 1, seeds: NodeAddress.free(1))
        let node = try await alone.join("a")
        let error = await #expect(throws: LockstepError.self) {
            _ = try await ClusterFixture(size: 1, seeds: alone.seeds).join("a")
        }
        #expect(error?.description.contains("cannot listen at \(alone.seeds[0])") == true)
        await node.leave()
    }

    @Test("A node whose own name does not resolve waits until its deadline, and the error has the name")
    func unresolvedName() async throws {
        // An empty label fails without a question to a name server.
        var configuration = ClusterFixture(size: 1, seeds: ["a..invalid:7400"]).configuration("a")
        configuration.joinTimeout = .milliseconds(100)
        let error = await #expect(throws: LockstepError.self) { _ = try await Node.join(configuration) }
        #expect(error?.code == .joinTimedOut)
        #expect(error?.message.contains(#""a..invalid" does not resolve"#) == true)
    }

    @Test("Messages that wrap the ring arrive intact over TCP")
    func messagesThatFillTheRingMoreThanOnceArriveWhole() async throws {
        try await cluster.fillTheRing()
    }

    @Test("A TCP cluster continues without a silent member")
    func theOthersGoOnWithoutAMemberThatFallsSilent() async throws {
        var cluster = cluster
        cluster.failureTimeout = .seconds(5)
        let nodes = try await cluster.found()
        let ledgers = try await hostLedger(on: nodes)
        #expect(try await ledgers[2].deposit(5, to: "x") == 5)
        await nodes[2].membership.leave(isAbrupt: true)
        let view = try await nodes[0].view { $0.members.count == 2 }
        #expect(nodes[0].names(in: view) == ["a", "b"])
        #expect(try await ledgers[0].deposit(1, to: "x") == 6)
        #expect(try await ledgers[1].deposit(1, to: "x") == 7)
        await leave(Array(nodes.prefix(2)))
    }

    @Test("All members stay in the cluster when connections break")
    func allGoOnTogetherWhenConnectionsEnd() async throws {
        let nodes = try await cluster.found()
        let ledgers = try await hostLedger(on: nodes)
        for broken in [[1], [1, 2]] {
            let view = nodes[0].membership.view
            let sum = try await ledgers[0].deposit(1, to: "x")
            for rank in broken {
                let memory = nodes[0].membership.inbox.memory(of: view.members[rank].incarnation)
                try #require(memory as? any RemoteMemory).close()
            }
            let next = try await nodes[0].view { $0.number > view.number }
            #expect(nodes[0].names(in: next) == ["a", "b", "c"])
            for (place, ledger) in ledgers.enumerated() {
                #expect(try await ledger.deposit(1, to: "x") == sum + place + 1)
            }
        }
        await leave(nodes)
    }

    @Test("A node joins and gets the state after the first seed has left")
    func nodeJoinsAfterTheFirstSeedLeft() async throws {
        let nodes = try await cluster.found()
        let ledgers = try await hostLedger(on: nodes)
        for amount in 1...100 { _ = try await ledgers[0].deposit(amount, to: "x") }
        await nodes[0].leave()
        let late = try await cluster.join("late")
        #expect(late.names(in: late.membership.view) == ["b", "c", "late"])
        let ledger = try await late.host("ledger") { Ledger(actorSystem: $0) }
        #expect(try await ledger.balance(of: "x") == 5050)
        #expect(try await ledger.deposit(1, to: "x") == 5051)
        #expect(try await ledgers[1].balance(of: "x") == 5051)
        await leave([nodes[1], nodes[2], late])
    }

    @Test("A cluster forms only with more than half of its seeds")
    func noClusterBeginsWithoutMoreThanHalfOfTheSeeds() async throws {
        let few = ClusterFixture(size: 2, seeds: NodeAddress.free(3), failureTimeout: .seconds(3))
        async let first = few.join("a")
        async let other = few.join("x")
        try await few.log.wait(for: "waiting for nodes", #"["a", "x"]"#)
        async let second = few.join("b")
        let nodes = try await [first, second, other]
        let view = try await nodes[0].view { $0.members.count == 3 }
        #expect(nodes[0].names(in: view) == ["a", "b", "x"])
        await leave(nodes)
    }

    @Test("A seed that accepts connections and never answers does not keep the other nodes from starting")
    func silentSeed() async throws {
        let cluster = ClusterFixture(size: 2, seeds: NodeAddress.free(3), failureTimeout: .seconds(3))
        let port = try await ServerBootstrap(group: .singletonMultiThreadedEventLoopGroup)
            .bind(host: cluster.seeds[2].host, port: cluster.seeds[2].port).get()
        defer { port.close(promise: nil) }
        await leave(try await cluster.found())
    }

    @Test("A restarted first seed joins the running cluster")
    func theFirstSeedComesBackToTheClusterThatRuns() async throws {
        let nodes = try await cluster.found()
        let ledgers = try await hostLedger(on: nodes)
        _ = try await ledgers[0].deposit(5, to: "x")
        await nodes[0].leave()
        let again = try await cluster.join("a")
        #expect(again.names(in: again.membership.view) == ["b", "c", "a"])
        let ledger = try await again.host("ledger") { Ledger(actorSystem: $0) }
        #expect(try await ledger.deposit(1, to: "x") == 6)
        await leave([nodes[1], nodes[2], again])
    }
}
