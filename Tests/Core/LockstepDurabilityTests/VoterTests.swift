import Distributed
import Foundation
import LockstepCoreTesting
import LockstepLog
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepEncoding
@testable import LockstepEngine
@testable import LockstepFixtures

@Suite("The voters of a durable group", .timeLimit(.minutes(2)))
struct VoterTests {
    private func hostDiary(on nodes: some Sequence<Node>, placement: ReplicaPlacement = .everyone) async throws
        -> [Diary.Handle]
    {
        var diaries: [Diary.Handle] = []
        for node in nodes {
            diaries.append(
                try await node.host("diary", placement: placement, options: DurableCluster.options) {
                    Diary(actorSystem: $0)
                })
        }
        return diaries
    }

    /// Waits until a member has recorded a holder set. Each letter is a node.
    private func wait(for diary: Diary.Handle, heldBy holders: String, of voters: String) async throws {
        while case let storage = try await diary.group.status().storage,
            storage?.holders.joined() != holders || storage?.voters.joined() != voters
        {
            try await Task.sleep(for: .milliseconds(10))
        }
    }

    private func give(_ order: AdminCommand, to node: String, in cluster: DurableCluster) async throws {
        let address = StatusAddress(cluster: cluster.name, node: node)
        _ = try await NodeLog.read(within: .seconds(60)) { try order.give(to: address) }
    }

    @Test(
        "Any two of three directories restart a group whose members have left", arguments: ["ab", "ac", "bc"],
        [false, true])
    func anyMajority(names: String, leaveAtOnce: Bool) async throws {
        try await DurableCluster.with { cluster in
            let nodes = try await cluster.start("abc")
            let last = try await hostDiary(on: nodes)[2]
            try await last.add(0)
            if leaveAtOnce {
                await withDiscardingTaskGroup { tasks in for node in nodes { tasks.addTask { await node.leave() } } }
            } else {
                await nodes[0].leave()
                try await last.add(1)
                for node in nodes[1...] { await node.leave() }
            }
            #expect(try await cluster.startDiary(on: names)[0].all() == (leaveAtOnce ? [0] : [0, 1]))
        }
    }

    @Test("The last of three members is suspended, names the missing voters, and goes on when one of them is back")
    func floor() async throws {
        try await DurableCluster.with { cluster in
            let last = try await cluster.startDiary(on: "abc")[2]
            try await last.add(0)
            await cluster.crash("ab")
            try await cluster.lines.wait(for: "a majority of its voters, so it waits for the data directories of a, b")
            #expect(await code { try await last.within(.milliseconds(20)).add(1) } == .groupSuspended)
            #expect(try await cluster.startDiary(on: "a")[0].add(1) == 2)
            try await wait(for: last, heldBy: "ac", of: "abc")
        }
    }

    @Test("The last of three members goes on alone when an operator accepts the loss of the others")
    func acceptedLoss() async throws {
        try await DurableCluster.with { cluster in
            let last = try await cluster.startDiary(on: "abc")[2]
            try await last.add(0)
            await cluster.crash("ab")
            try await cluster.lines.wait(for: "a majority of its voters")
            try await give(.acceptLoss(group: "diary"), to: "c", in: cluster)
            #expect(try await last.add(1) == 2)
            try await wait(for: last, heldBy: "c", of: "c")
        }
    }

    @Test(
        "A drained member and a removed one are no voters any more, and a drain that would suspend the group is refused"
    )
    func retiring() async throws {
        try await DurableCluster.with { cluster in
            let diary = try await cluster.startDiary(on: "abc")[0]
            try await diary.add(0)
            await cluster.crash("c")
            try await wait(for: diary, heldBy: "ab", of: "abc")
            let refusal = await #expect(throws: LockstepError.self) {
                try await give(.drain(isForced: false), to: "b", in: cluster)
            }
            #expect(refusal?.message.contains("without a majority of its voters") == true)
            try await give(.remove("c", isForced: false), to: "a", in: cluster)
            try await wait(for: diary, heldBy: "ab", of: "ab")
            try await give(.drain(isForced: false), to: "b", in: cluster)
            try await wait(for: diary, heldBy: "a", of: "a")
            #expect(try await diary.add(1) == 2)
        }
    }

    @Test("A new node takes the place of a voter that has ended")
    func replacement() async throws {
        try await DurableCluster.with { cluster in
            let diary = try await cluster.startDiary(on: "abc")[0]
            try await diary.add(0)
            await cluster.crash("c")
            _ = try await cluster.startDiary(on: "d")
            try await wait(for: diary, heldBy: "abd", of: "abd")
        }
    }

    @Test("The members that a custom placement leaves out are no voters")
    func customPlacement() async throws {
        try await DurableCluster.with { cluster in
            let diary = try await cluster.startDiary(
                on: "abc", placement: .custom("first") { Array($0.members.prefix(1)) })[0]
            try await wait(for: diary, heldBy: "a", of: "a")
            #expect(try await diary.add(0) == 1)
        }
    }

    @Test("One of two members goes on with a witness, but does not create a group with it", arguments: [false, true])
    func witness(hasBegun: Bool) async throws {
        try await DurableCluster.with { cluster in
            let nodes = try await cluster.start("abw") {
                if $0.name == "w" {
                    $0.role = .witness
                    $0.dataDirectory = nil
                }
            }
            if !hasBegun { await cluster.crash("b") }
            let diary = try await hostDiary(on: nodes.prefix(hasBegun ? 2 : 1))[0]
            guard hasBegun else { return try await cluster.lines.wait(for: "1 more of the expected nodes") }
            try await diary.add(0)
            await cluster.crash("b")
            #expect(try await diary.add(1) == 2)
        }
    }

    @Test("A restored directory does not recover alone")
    func restored() async throws {
        try await DurableCluster.with { cluster in
            try await cluster.startDiary(on: "a")[0].add(0)
            await cluster.crash()
            try cluster.change(at: "a") { $0.restore(as: 7) }
            let node = try await cluster.start("abc")[0]
            await cluster.crash("bc")
            let diary = try await hostDiary(on: [node])[0]
            try await cluster.lines.wait(for: "1 more of the expected nodes")
            _ = try await cluster.startDiary(on: "b")
            #expect(try await diary.all() == [0])
        }
    }

    @Test("A restored group waits for the backup of a holder, if the other backups are of former replicas")
    func restoredFromFormerReplica() async throws {
        try await DurableCluster.with { cluster in
            let diary = try await cluster.startDiary(on: "abc")[1]
            try await diary.add(0)
            await cluster.crash("a")
            try await diary.add(1)
            await cluster.crash()
            for name in ["a", "b", "c"] { try cluster.change(at: name) { $0.restore(as: 7, isComplete: name == "c") } }
            let nodes = try await cluster.start("abc")
            await cluster.crash("c")
            let restored = try await hostDiary(on: nodes.prefix(2))[0]
            try await cluster.lines.wait(for: "it waits for the data directories of")
            _ = try await cluster.startDiary(on: "c")
            #expect(try await restored.all() == [0, 1])
        }
    }

    @Test("A directory of another history that hosts a group first does not lock the majority out")
    func otherHistoryComesFirst() async throws {
        try await DurableCluster.with { cluster in
            try await cluster.startDiary(on: "abc")[0].add(0)
            await cluster.crash()
            try cluster.change(at: "c") { $0.stored.vote.origin = 7 }
            let nodes = try await cluster.start("abc")
            let stranger = try await hostDiary(on: [nodes[2]])[0]
            let diaries = try await hostEverywhere("diary", on: Array(nodes[..<2]), options: DurableCluster.options) {
                Diary(actorSystem: $0)
            }
            #expect(try await diaries[0].add(1) == 2)
            #expect(await code { try await stranger.add(2) } == .incompatible)
            #expect(try cluster.history(at: "c").stored.vote.origin == 7)
        }
    }

    @Test("After an old copy of one directory is put back, the intact member keeps its updates and says so")
    func oldCopy() async throws {
        try await DurableCluster.with { cluster in
            try await cluster.startDiary(on: "abc")[0].add(0)
            await cluster.crash()
            let files = FileManager.default
            let own = cluster.directory(of: "a")
            let copy = cluster.directory(of: "copy")
            try files.copyItem(atPath: own, toPath: copy)
            try await cluster.startDiary(on: "ac")[0].add(1)
            await cluster.crash()
            try files.removeItem(atPath: own)
            try files.moveItem(atPath: copy, toPath: own)
            let before = try cluster.history(at: "c")
            let second = try await cluster.startDiary(on: "ab")[0]
            #expect(try await second.all() == [0])

            let intact = try await cluster.startDiary(on: "c")[0]
            let refusal = await #expect(throws: LockstepError.self) { try await intact.all() }
            #expect(
                refusal?.message.contains("ends with version 2, and is kept") == true, "\(String(describing: refusal))")
            #expect(try await second.add(2) == 2)
            #expect(try cluster.history(at: "c").end == before.end)
        }
    }

    @Test("A member that has promised a later term in a failed recovery catches up")
    func laterPromise() async throws {
        try await DurableCluster.with { cluster in
            let diary = try await cluster.startDiary(on: "abc")[0]
            try await diary.add(0)
            await cluster.crash("c")
            try await diary.add(1)
            try cluster.change(at: "c") { $0.stored.vote.term += 3_600_000_000_000 }
            #expect(try await cluster.startDiary(on: "c")[0].all() == [0, 1])
            #expect(try await diary.add(2) == 3)
        }
    }

    @Test("A recovery answers nothing while an absent reader may have a lease, also with a shorter `failureTimeout`")
    func readerLease() async throws {
        try await DurableCluster.with { cluster in
            let nodes = try await cluster.start("ar") { if $0.name == "r" { $0.role = .reader } }
            #expect(try await hostDiary(on: nodes)[1].all() == [])
            await cluster.crash()
            let leaseEnd = cluster.configuration(of: "r", expecting: 2).failureTimeout.deadline
            try await hostDiary(on: cluster.start("a") { $0.failureTimeout = .milliseconds(100) })[0].add(0)
            #expect(now() >= leaseEnd)
        }
    }

    @Test("The votes of many groups reach the directory of an ended node in one write")
    func proxyVotes() async throws {
        try await DurableCluster.with { cluster in
            func open(_ node: String) async throws -> NodeLog {
                try await NodeLog.open(
                    LocalDisk(cluster.directory(of: node)), for: cluster.configuration(of: node, expecting: 2),
                    logger: cluster.lines.logger)
            }
            func revision() throws -> UInt8 {
                try Data(contentsOf: URL(filePath: "\(cluster.directory(of: "b"))/manifest-a"))[24]
            }
            let own = try await open("a")
            let other = try await open("b")
            let groups = (0..<40).map { "g\($0)" }
            try other.store.apply(groups.map { ($0, { @Sendable _ in }) })
            let before = try revision()
            let recorded = Mutex(0)
            let address = ProxyVotes.Address(path: cluster.directory(of: "b"), identity: other.identity)
            for group in groups {
                own.proxyVotes.record(Vote(term: 1), of: group, at: address, beside: own) {
                    recorded.withLock { $0 += 1 }
                }
            }
            await other.close()
            while recorded.withLock({ $0 }) < groups.count { try await Task.sleep(for: .milliseconds(10)) }
            await own.close()
            // The first attempt may have taken only the first votes.
            #expect(try revision() <= before + 2)
            #expect(try groups.allSatisfy { try cluster.history(of: $0, at: "b").stored.vote.term == 1 })
        }
    }

    @Test("The doctor warns of seeds that are no longer the voters")
    func outdatedSeeds() async throws {
        let addresses = NodeAddress.free(2)
        try await DurableCluster.with { cluster in
            let nodes = try await cluster.start("ab") {
                $0.listen = addresses[$0.name == "a" ? 0 : 1]
                $0.fabric = .tcp(.plaintext)
                $0.seeds = [addresses[0]]
            }
            #expect(await nodes[0].refusal(of: .admit("b")) == nil)
            let address = StatusAddress(cluster: cluster.name, node: "a")
            let problems = try await NodeLog.read(within: .seconds(60)) {
                try Inquiry.problems.ask(at: address) as [NodeReport.Problem]
            }
            #expect(problems.map(\.advice).contains("Set `seeds` to \(addresses[0]), \(addresses[1]) on all nodes."))
        }
    }
}

extension DurableCluster {
    /// Changes the group "diary" in the directory of a node that does not run.
    fileprivate func change(at node: String, _ body: @escaping @Sendable (inout GroupHistory) -> Void) throws {
        let store = try LogStore.open(LocalDisk(directory(of: node)), .write)
        defer { store.close() }
        try store.apply([("diary", body)])
    }
}
