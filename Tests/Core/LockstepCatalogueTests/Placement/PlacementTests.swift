import Distributed
import LockstepCoreTesting
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepFixtures

@Replicated
private distributed actor Chime {
    typealias Change = Int

    distributed func ring(_ number: Int) { publish(number) }
}

@Suite("Placement in a running cluster", .timeLimit(.minutes(2)))
struct PlacementTests {
    private func host(
        _ placement: ReplicaPlacement, on nodes: [Node], timeout: Duration? = nil
    ) async throws -> [Ledger.Handle] {
        try await withThrowingTaskGroup(of: (Int, Ledger.Handle).self) { group in
            for (place, node) in nodes.enumerated() {
                group.addTask {
                    (place, try await node.host("ledger", placement: placement) { Ledger(actorSystem: $0) })
                }
            }
            var handles: [(Int, Ledger.Handle)] = []
            for try await handle in group { handles.append(handle) }
            return handles.sorted { $0.0 < $1.0 }.map(\.1)
        }
    }

    @Test("A spare calls through a replica until it takes over with the state")
    func aSpareCallsAndTakesOverWithTheState() async throws {
        let nodes = try await ClusterFixture(size: 3).found()
        let ledgers = try await host(.replicas(2), on: nodes)
        for amount in 1...10 { _ = try await ledgers[amount % 3].deposit(amount, to: "x") }
        let failure = await #expect(throws: LockstepError.self) { try await ledgers[2].all.balance(of: "x") }
        #expect(failure?.code == .notReplica)
        #expect(failure?.message.contains("do this on a, b") == true)
        #expect(try await ledgers[2].balance(of: "x") == 55)
        let placement = try await ledgers[2].group.status().placement
        #expect((placement.replicas, placement.spares) == (["a", "b"], ["c"]))
        // All nodes are on one host.
        #expect(placement.warnings.count == 1)

        await nodes[1].leave()
        try await ledgers[0].group.wait(forMembers: 2)
        #expect(try await ledgers[2].balance(of: "x") == 55)
        #expect(try await ledgers[2].deposit(1, to: "x") == 56)
        #expect(try await ledgers[0].balance(of: "x") == 56)
        #expect(try await ledgers[0].group.stateHash() == ledgers[2].group.stateHash())
        await leave(nodes)
    }

    @Test("When a replica moves away, a reader on its member gets an error, and a client's reader continues")
    func readersOfAMovedReplica() async throws {
        let cluster = ClusterFixture(size: 2)
        let nodes = try await cluster.found()
        let placement = ReplicaPlacement.custom("the last two") { Array($0.members.suffix(2)) }
        let former = try await nodes[0].host("chime", placement: placement) { Chime(actorSystem: $0) }
        _ = try await nodes[1].host("chime", placement: placement) { Chime(actorSystem: $0) }
        // The client reads through the first member.
        let client = try await cluster.connect()
        var ofClient = try await client.group(Chime.self, "chime").changes.makeAsyncIterator()
        func nextOfClient() async throws -> Int? {
            if case .change(let number, _)? = try await ofClient.next() { number } else { nil }
        }
        let reading = Task { [changes = former.group.changes] in for try await _ in changes {} }
        try await former.ring(1)
        #expect(try await nextOfClient() == 1)

        let late = try await cluster.join("late")
        let present = try await late.host("chime", placement: placement) { Chime(actorSystem: $0) }
        let ofWaitingReader = await #expect(throws: LockstepError.self) { try await reading.value }
        #expect(ofWaitingReader?.code == .notReplica)
        let ofLaterReader = await #expect(throws: LockstepError.self) { for try await _ in former.group.changes {} }
        #expect(ofLaterReader?.code == .notReplica)
        try await present.ring(2)
        #expect(try await nextOfClient() == 2)
        await client.close()
        await leave(nodes + [late])
    }

    private func join(_ name: String, in cluster: ClusterFixture, tier: String) async throws -> Node {
        var configuration = cluster.configuration(name)
        configuration.labels = ["tier": tier]
        return try await Node.join(configuration)
    }

    @Test("Only members with the labels get replicas, also while the group lacks replicas")
    func labels() async throws {
        let cluster = ClusterFixture(size: 3)
        let placement = ReplicaPlacement.replicas(2, where: ["tier": "back"], atLeast: 1)
        async let a = join("a", in: cluster, tier: "front")
        async let b = join("b", in: cluster, tier: "back")
        async let c = join("c", in: cluster, tier: "front")
        var nodes = try await [a, b, c]
        let ledger = try await host(placement, on: nodes)[0]
        #expect(try await ledger.deposit(5, to: "x") == 5)
        #expect(try await ledger.group.status().placement.replicas == ["b"])
        nodes.append(try await join("d", in: cluster, tier: "back"))
        _ = try await host(placement, on: [nodes[3]])[0].balance(of: "x")
        try await ledger.group.wait(forMembers: 2)
        await nodes.remove(at: 1).leave()
        #expect(try await ledger.deposit(1, to: "x") == 6)
        #expect(try await ledger.group.status().placement.replicas == ["d"])
        await leave(nodes)
    }

    @Test("A group waits for the first member with its labels, and says so")
    func noMemberWithLabels() async throws {
        let cluster = ClusterFixture(size: 1)
        let placement = ReplicaPlacement.replicas(1, where: ["tier": "back"])
        let front = try await join("a", in: cluster, tier: "front")
        let ledger = try await host(placement, on: [front])[0]
        let failure = await #expect(throws: LockstepError.self) {
            try await ledger.within(.milliseconds(200)).deposit(1, to: "x")
        }
        #expect(failure?.code == .groupSuspended && failure?.message.contains("tier=back") == true)
        let back = try await join("b", in: cluster, tier: "back")
        _ = try await host(placement, on: [back])
        #expect(try await ledger.deposit(1, to: "x") == 1)
        await leave([front, back])
    }

    @Test("A durable group that restarts with other labels moves to the labelled members with its state")
    func relabelling() async throws {
        try await DurableCluster.with { cluster in
            func start(back: String) async throws -> Diary.Handle {
                let nodes = try await cluster.start("abcd") {
                    $0.labels["tier"] = back.contains($0.name) ? "back" : "front"
                }
                var diaries: [Diary.Handle] = []
                for node in nodes {
                    diaries.append(
                        try await node.host(
                            "diary", placement: .replicas(2, where: ["tier": "back"]), options: DurableCluster.options
                        ) { Diary(actorSystem: $0) })
                }
                return diaries[0]
            }
            for (round, back) in ["ab", "cd", "cd", "ad"].enumerated() {
                let diary = try await start(back: back)
                #expect(try await diary.add(round) == round + 1)
                while try await diary.group.status().placement.replicas.sorted().joined() != back {
                    try await Task.sleep(for: .milliseconds(10))
                }
                #expect(try await diary.all() == Array(0...round))
                await cluster.crash()
            }
        }
    }

    @Test("The only replica hands over its state before it leaves")
    func theOnlyReplicaHandsOverBeforeItLeaves() async throws {
        let nodes = try await ClusterFixture(size: 3).found()
        let ledgers = try await host(.replicas(1), on: nodes)
        for amount in 1...10 { _ = try await ledgers[0].deposit(amount, to: "x") }
        await nodes[0].leave()
        #expect(try await ledgers[1].balance(of: "x") == 55)
        #expect(try await ledgers[1].deposit(1, to: "x") == 56)
        await nodes[1].leave()
        #expect(try await ledgers[2].deposit(1, to: "x") == 57)
        await nodes[2].leave()
    }

    @Test("An update waits while a group has too few replicas")
    func tooFewReplicasSuspendIt() async throws {
        let cluster = ClusterFixture(size: 3)
        let nodes = try await cluster.found()
        let ledgers = try await host(.replicas(3, atLeast: 3), on: nodes)
        #expect(try await ledgers[0].deposit(5, to: "x") == 5)
        await nodes[2].leave()
        _ = try await nodes[0].view { $0.members.count == 2 }
        #expect(try await ledgers[0].group.status().placement.suspension?.contains("at least 3") == true)
        async let waiting = ledgers[0].deposit(1, to: "x")
        #expect(try await ledgers[1].reading(.local).balance(of: "x") == 5)

        let late = try await cluster.join("late")
        let ledger = try await late.host("ledger", placement: .replicas(3, atLeast: 3)) { Ledger(actorSystem: $0) }
        #expect(try await waiting == 6)
        #expect(try await ledger.balance(of: "x") == 6)
        #expect(try await ledger.group.status().placement.suspension == nil)
        await leave(nodes + [late])
    }

    @Test("A call to a suspended group throws `groupSuspended` at its deadline")
    func callsOfASuspendedGroupFailAtTheirDeadline() async throws {
        try await withCluster(of: 2) { configuration in
            configuration.callTimeout = .seconds(3)
        } _: { nodes in
            let ledgers = try await host(.everyone(atLeast: 3), on: nodes)
            let failure = await #expect(throws: LockstepError.self) { try await ledgers[0].deposit(1, to: "x") }
            #expect(failure?.code == .groupSuspended)
            #expect(failure?.message.contains("at least 3 replicas") == true)
        }
    }

    @Test("A custom placement chooses the replicas as members join and leave")
    func aCustomPlacementDecides() async throws {
        let cluster = ClusterFixture(size: 3)
        let nodes = try await cluster.found()
        let placement = ReplicaPlacement.custom("the last two") { request in Array(request.members.suffix(2)) }
        let ledgers = try await host(placement, on: nodes)
        #expect(try await ledgers[2].deposit(5, to: "x") == 5)
        #expect(try await ledgers[1].balance(of: "x") == 5)
        #expect(try await ledgers[0].group.status().placement.spares == ["a"])

        // One of the replicas moves: the new member gets the state, and the former replica becomes a spare.
        let late = try await cluster.join("late")
        let ledger = try await late.host("ledger", placement: placement) { Ledger(actorSystem: $0) }
        while try await ledger.group.status().placement.replicas != ["c", "late"] {
            try await Task.sleep(for: .milliseconds(1))
        }
        #expect(try await ledger.deposit(1, to: "x") == 6)
        #expect(try await ledgers[1].balance(of: "x") == 6)

        // And back: it gets the present state, not the one that it had.
        await late.leave()
        while try await ledgers[1].group.status().placement.replicas != ["b", "c"] {
            try await Task.sleep(for: .milliseconds(1))
        }
        #expect(try await ledgers[1].deposit(1, to: "x") == 7)
        await leave(nodes)
    }

    @Test("A placement function that throws suspends the group, and the error names the member")
    func aFunctionThatThrowsSuspendsAndSaysWhere() async throws {
        struct NoDisk: Error {}
        try await withCluster(of: 2) { configuration in
            configuration.callTimeout = .seconds(3)
        } _: { nodes in
            let good = ReplicaPlacement.custom("mine") { $0.members }
            let bad = ReplicaPlacement.custom("mine") { _ in throw NoDisk() }
            async let first = nodes[0].host("ledger", placement: good) { Ledger(actorSystem: $0) }
            _ = try await nodes[1].host("ledger", placement: bad) { Ledger(actorSystem: $0) }
            let ledger = try await first
            let failure = await #expect(throws: LockstepError.self) { try await ledger.deposit(1, to: "x") }
            #expect(failure?.code == .groupSuspended)
            #expect(failure?.message.contains("failed on b: NoDisk") == true)
        }
    }

    @Test("A member with another placement is rejected, and the group continues")
    func anotherPlacementIsRefusedAndTheClusterGoesOn() async throws {
        let cluster = ClusterFixture(size: 2)
        let nodes = try await cluster.found()
        let ledgers = try await host(.replicas(2), on: nodes)
        let late = try await cluster.join("late")
        let failure = await #expect(throws: LockstepError.self) {
            try await late.host("ledger", placement: .replicas(3)) { Ledger(actorSystem: $0) }
        }
        #expect(failure?.code == .placementMismatch)
        #expect(failure?.message.contains("3 replicas, at least 2, the others as 2 replicas, at least 2") == true)
        #expect(try await ledgers[0].deposit(1, to: "x") == 1)
        await leave(nodes + [late])
    }

    @Test("A single replica among four nodes keeps answering through a view change")
    func aGroupOnFewNodesGoesOnThroughViews() async throws {
        // A single replica among four nodes needs a lease to acknowledge an update: see `mayDeliver`.
        let cluster = ClusterFixture(size: 4)
        let nodes = try await cluster.found()
        let ledgers = try await host(.replicas(1), on: nodes)
        for amount in 1...500 {
            #expect(try await ledgers[0].deposit(1, to: "x") == amount)
            if amount == 100 { await nodes[3].leave() }
        }
        await leave(nodes)
    }
}

@Suite("Node roles", .timeLimit(.minutes(2)))
struct NodeRoleTests {
    private func join(_ cluster: ClusterFixture, _ name: String, _ role: NodeRole) async throws -> Node {
        var configuration = cluster.configuration(name)
        configuration.failureTimeout = .seconds(2)
        configuration.role = role
        configuration.labels = ["zone": "z-\(name)"]
        return try await Node.join(configuration)
    }

    /// Founds a cluster. Votes count only over TCP: with shared memory, the kernel reports which nodes have ended.
    private func found(_ roles: [NodeRole], overTCP: Bool = false) async throws -> [Node] {
        let cluster = ClusterFixture(
            size: roles.count, seeds: overTCP ? NodeAddress.free(roles.count(where: \.mayVote)) : [])
        return try await withThrowingTaskGroup(of: Node.self) { group in
            for (letter, role) in zip("abcdefg", roles) {
                group.addTask { try await join(cluster, String(letter), role) }
            }
            var nodes: [Node] = []
            for try await node in group { nodes.append(node) }
            return nodes.sorted { $0.membership.view.rank < $1.membership.view.rank }
        }
    }

    @Test("Every member sees all roles and labels")
    func membersSeeAllRolesAndLabels() async throws {
        let nodes = try await found([.member, .witness, .reader])
        for node in nodes {
            #expect(node.membership.view.members.map(\.role) == [.member, .witness, .reader])
            #expect(node.membership.view.members.map(\.labels.zone) == ["z-a", "z-b", "z-c"])
            #expect(node.membership.view.members[0].labels.host != nil)
        }
        await leave(nodes)
    }

    @Test("A member and a witness continue after the other member crashes")
    func twoNodesAndAWitnessGoOnWithoutOneOfThem() async throws {
        let nodes = try await found([.member, .member, .witness], overTCP: true)
        let ledgers = try await hostLedger(on: Array(nodes.prefix(2)))
        #expect(try await ledgers[0].deposit(5, to: "x") == 5)
        let failure = await #expect(throws: LockstepError.self) {
            try await nodes[2].host("ledger") { Ledger(actorSystem: $0) }
        }
        #expect(failure?.code == .unsupported)
        await nodes[0].membership.leave(isAbrupt: true)
        _ = try await nodes[1].view { $0.members.count == 2 }
        #expect(try await ledgers[1].deposit(1, to: "x") == 6)
        await leave(nodes)
    }

    @Test("A lone voting member continues after two readers crash")
    func readersDoNotCount() async throws {
        let nodes = try await found([.member, .reader, .reader], overTCP: true)
        let ledgers = try await hostLedger(on: nodes)
        #expect(try await ledgers[0].deposit(5, to: "x") == 5)
        #expect(try await ledgers[2].balance(of: "x") == 5)
        // Two of three are gone at once, and the one that votes goes on.
        async let first: Void = nodes[1].membership.leave(isAbrupt: true)
        async let last: Void = nodes[2].membership.leave(isAbrupt: true)
        _ = await (first, last)
        _ = try await nodes[0].view { $0.members.count == 1 }
        #expect(try await ledgers[0].deposit(1, to: "x") == 6)
        await leave(nodes)
    }

    @Test("An invalid label is rejected")
    func labelsThatDoNotFitAreRefused() async throws {
        var configuration = NodeConfiguration(cluster: "test", name: "a", expecting: 1)
        configuration.labels = ["zone": String(repeating: "x", count: 300)]
        let failure = await #expect(throws: LockstepError.self) { try await Node.join(configuration) }
        #expect(failure?.code == .invalidConfiguration)
        configuration.labels = ["a zone": "x"]
        let other = await #expect(throws: LockstepError.self) { try await Node.join(configuration) }
        #expect(other?.code == .invalidConfiguration)
    }
}
