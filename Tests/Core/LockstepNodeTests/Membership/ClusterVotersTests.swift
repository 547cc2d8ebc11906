import LockstepCoreTesting
import LockstepProtocol
import Testing

@testable import Lockstep
@testable import LockstepFixtures

@Suite("The voters of a cluster", .timeLimit(.minutes(2)))
struct ClusterVotersTests {
    private func hostDiary(_ group: GroupID = "diary", on nodes: [Node]) async throws -> [Diary.Handle] {
        try await hostEverywhere(group, on: nodes, options: DurableCluster.options) { Diary(actorSystem: $0) }
    }

    private func tolerance(at node: Node) async throws -> Int? { try await node.status.tolerance?.failures }

    @Test("Voters that have left still count, so two of five never continue")
    func departedVotersCount() async throws {
        try await HostCluster.with { cluster in
            cluster.seeds = "abcde"
            let nodes = try await cluster.start("abcde")
            let ledgers = try await hostLedger(on: nodes)
            #expect(try await tolerance(at: nodes[0]) == 2)
            for node in nodes[3...] { await node.leave() }
            #expect(try await ledgers[0].deposit(1, to: "x") == 1)
            #expect(try await nodes[0].status.voters == ["a", "b", "c", "d", "e"])
            #expect(try await tolerance(at: nodes[0]) == 0)

            await nodes[2].leave()
            await #expect(throws: LockstepError.self) { try await ledgers[0].within(.seconds(2)).deposit(1, to: "x") }
            #expect(try await nodes[0].status.hearsMajority == false)
        }
    }

    @Test("A further node has no vote until an operator admits it, and the vote outlasts a restart with the old seeds")
    func admission() async throws {
        try await HostCluster.with { cluster in
            let nodes = try await cluster.start("abc") + cluster.start("d")
            #expect(nodes[3].membership.voters == ["a", "b", "c"])
            // A newcomer may see its first view before the other members do.
            _ = try await nodes[1].view { $0.members.count == 4 }
            let refusal = await nodes[1].refusal(of: .admit("d"))
            try #require(refusal == nil)
            #expect(nodes[1].membership.voters == ["a", "b", "c", "d"])

            await cluster.nodes.crash()
            let alone = cluster.configuration(of: "a") { $0.joinTimeout = .seconds(4) }
            let other = Task { [cluster] in try await cluster.start("b") }
            // Two of the three seeds are no majority of the four voters.
            #expect(await code { _ = try await Node.join(alone) } == .joinTimedOut)
            let again = try await cluster.start("ad") + other.value
            #expect(again[0].membership.voters == ["a", "b", "c", "d"])
        }
    }

    @Test("A durable group on every member serves with a majority of the voters, although further nodes have stopped")
    func furtherNodesDoNotCount() async throws {
        try await HostCluster.with { cluster in
            let voters = try await cluster.start("abc")
            let diaries = try await hostDiary(on: voters)
            for diary in try await hostDiary(on: cluster.start("de")) { try await diary.add(0) }
            while try await diaries[0].group.status().storage?.holders.count != 5 {
                try await Task.sleep(for: .milliseconds(10))
            }
            #expect(try await diaries[0].group.status().storage?.voters == ["a", "b", "c"])

            for name in ["d", "e", "c"] { try await cluster.crash(name, seenBy: voters[0]) }
            try await diaries[0].add(1)
            await cluster.nodes.crash()
            try await hostDiary(on: cluster.start("bc"))[0].add(2)
        }
    }

    @Test("The removal of a voter is refused if the remaining voters would have no majority, even with force")
    func removalNeedsMajority() async throws {
        try await HostCluster.with { cluster in
            let nodes = try await cluster.start("abc")
            try await cluster.crash("c", seenBy: nodes[0])
            for order in [AdminCommand.remove("b", isForced: true), .drain(isForced: true)] {
                let refusal = await nodes[0].refusal(of: order)
                #expect(refusal?.contains("would be no majority") == true, "\(order): \(refusal ?? "accepted")")
            }
            #expect(await nodes[0].refusal(of: .remove("c", isForced: false)) == nil)
            #expect(await nodes[0].refusal(of: .remove("b", isForced: false)) == nil)
            #expect(nodes[0].membership.voters == ["a"])
            _ = try await nodes[0].view { $0.members.count == 1 }
            #expect(try await hostLedger(on: [nodes[0]])[0].deposit(1, to: "x") == 1)
            #expect(await nodes[0].refusal(of: .drain(isForced: true))?.contains("Admit another voter") == true)
        }
    }

    @Test("Two removals at once leave a cluster that serves")
    func concurrentRemovals() async throws {
        try await HostCluster.with { cluster in
            let nodes = try await cluster.start("abc")
            async let first = nodes[0].refusal(of: .remove("b", isForced: false))
            async let second = nodes[0].refusal(of: .remove("c", isForced: false))
            #expect(await [first, second] == [nil, nil])
            _ = try await nodes[0].view { $0.members.count == 1 }
            #expect(try await hostLedger(on: [nodes[0]])[0].deposit(1, to: "x") == 1)
        }
    }

    @Test("A voter that returns at another address counts as absent until it is admitted")
    func otherAddress() async throws {
        try await HostCluster.with { cluster in
            let nodes = try await cluster.start("abc")
            try await cluster.crash("c", seenBy: nodes[0])
            let other = cluster.address(of: "d")
            let moved = try await Node.join(cluster.configuration(of: "c") { $0.listen = other })
            #expect(moved.membership.voters == ["\(cluster.address(of: "c"))", "a", "b"])
            #expect(await moved.refusal(of: .admit("c")) == nil)
            #expect(moved.membership.voters == ["a", "b", "c"])
            await moved.leave()
        }
    }

    @Test("A mistyped seed at a restart of all nodes gets an error that names both lists, and changes no voter")
    func mistypedSeed() async throws {
        try await HostCluster.with { cluster in
            try await hostDiary(on: cluster.start("abc"))[0].add(0)
            await cluster.nodes.crash()
            let voters = listed("abc".map { "\(cluster.address(of: $0))" })
            cluster.seeds = "abd"
            let other = Task { [cluster] in try await cluster.start("b") }
            let hasty = cluster.configuration(of: "a") { $0.joinTimeout = .seconds(4) }
            let error = await #expect(throws: LockstepError.self) { try await Node.join(hasty) }
            #expect(error?.message.contains("the voters of its cluster are \(voters)") == true)
            other.cancel()
            _ = await other.result
        }
    }

    @Test("Seeds that differ from the running voters get an error that names both lists")
    func seedsDifferFromVoters() async throws {
        try await HostCluster.with { cluster in
            try await cluster.start("abc")
            let voters = listed("abc".map { "\(cluster.address(of: $0))" })
            cluster.seeds = "abd"
            let seeds = listed("abd".map { "\(cluster.address(of: $0))" })
            let changed = cluster
            let error = await #expect(throws: LockstepError.self) { try await changed.start("d") }
            #expect(error?.code == .incompatible)
            #expect(error?.message.contains(voters) == true && error?.message.contains(seeds) == true)
        }
    }

    @Test("Seeds that differ between waiting nodes get an error that names both lists")
    func seedsDifferBetweenNodes() async throws {
        try await HostCluster.with { cluster in
            let first = Task { [cluster] in try await cluster.start("a") }
            let expected = listed("abc".map { "\(cluster.address(of: $0))" })
            cluster.seeds = "abd"
            let own = listed("abd".map { "\(cluster.address(of: $0))" })
            let changed = cluster
            let error = await #expect(throws: LockstepError.self) { try await changed.start("b") }
            #expect(error?.message.contains(expected) == true && error?.message.contains(own) == true)
            first.cancel()
            _ = await first.result
        }
    }

    @Test("A majority of the directories moves to other addresses with new seeds")
    func move() async throws {
        try await HostCluster.with { cluster in
            try await hostDiary(on: cluster.start("abc"))[0].add(0)
            await cluster.nodes.crash()
            cluster.addresses = NodeAddress.free(3)
            let nodes = try await cluster.start("ab")
            #expect(try await hostDiary(on: nodes)[0].add(1) == 2)
            let view = try await nodes[0].view { $0.voters?.isChanging == false }
            #expect(view.voters?.latest.addresses == cluster.addresses.map(\.description))
        }
    }

    @Test("A durable group that is created while a voter is absent serves with that voter and one other")
    func groupCreatedWithoutAVoter() async throws {
        try await HostCluster.with { cluster in
            let nodes = try await cluster.start("abc")
            try await cluster.crash("c", seenBy: nodes[0])
            try await hostDiary(on: Array(nodes[..<2]))[0].add(0)
            await cluster.nodes.crash()
            #expect(try await hostDiary(on: cluster.start("ac"))[1].add(1) == 2)
        }
    }

    @Test("A reader among the seeds and a group that would shrink between hosts are refused")
    func refusedOptions() async throws {
        try await HostCluster.with { cluster in
            cluster.seeds = "a"
            let reader = cluster.configuration(of: "a") { $0.role = .reader }
            #expect(await code { _ = try await Node.join(reader) } == .invalidConfiguration)
            let node = try await cluster.start("a")[0]
            let failure = await code {
                _ = try await node.host("diary", options: DurableCluster.shrinking) { Diary(actorSystem: $0) }
            }
            #expect(failure == .invalidConfiguration)
        }
    }
}
