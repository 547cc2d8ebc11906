import Foundation
import LockstepFabric
import LockstepProtocol
import Logging
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepFixtures

/// Nodes that speak over the RDMA devices of the test rig, one for each; elsewhere there are none to test with.
@Suite("A cluster over RDMA", .enabled(if: Rig.isHere), .serialized, .timeLimit(.minutes(3)))
struct VerbsClusterTests {
    @Test("Every member runs every update over RDMA, and a new member gets the state")
    func everyMemberRunsEveryUpdateAndANewcomerGetsTheState() async throws {
        let rig = Rig()
        let nodes = try await rig.found()
        let ledgers = try await hostLedger(on: nodes)
        for ledger in ledgers {
            for _ in 0..<20 { _ = try await ledger.deposit(1, to: "x") }
        }
        for ledger in ledgers { #expect(try await ledger.balance(of: "x") == 60) }
        let status = try await nodes[0].status
        #expect(status.members.map(\.link) == [nil, .verbs, .verbs])
        #expect(status.members[1].linkReason?.contains("10.77.0.1") == true)
        #expect(status.rdma?.device == "rdma1")

        let late = try await rig.join("late", on: 1)
        let ledger = try await late.host("ledger") { Ledger(actorSystem: $0) }
        #expect(try await ledger.balance(of: "x") == 60)
        #expect(try await ledger.deposit(1, to: "x") == 61)
        #expect(try await late.status.members.map(\.link) == [.verbs, .verbs, .verbs, nil])
        await leave(nodes + [late])
    }

    @Test("Messages that wrap the ring arrive intact over RDMA")
    func messagesThatFillTheRingMoreThanOnceArriveWhole() async throws {
        let nodes = try await Rig().found()
        let ledgers = try await hostLedger(on: nodes)
        let bytes = (0..<200_000).map { UInt8(truncatingIfNeeded: $0) }
        for ledger in ledgers {
            for _ in 0..<10 { #expect(try await ledger.store(bytes) == bytes.count) }
        }
        await leave(nodes)
    }

    /// Of two members that have lost only each other, the higher rank is left out as well.
    @Test(
        "A member that is cut off rejoins when its link is restored",
        arguments: [("cut_off 3", "heal 3"), ("cut_between 2 3", "heal_between 2 3")])
    func cutOffMemberRejoins(cut command: String, heal: String) async throws {
        let rig = Rig()
        var cut = rig.configuration("c", on: 3)
        cut.rejoin = .automatically
        let configuration = cut
        async let a = rig.join("a", on: 1)
        async let b = rig.join("b", on: 2)
        async let c = rig.join(configuration)
        let nodes = try await [a, b, c]
        let ledgers = try await hostLedger(on: nodes)
        #expect(try await ledgers[2].deposit(5, to: "x") == 5)
        try rig.run(command)
        let left = try await nodes[0].view { $0.members.count == 2 }
        #expect(nodes[0].names(in: left) == ["a", "b"])
        #expect(try await ledgers[0].deposit(1, to: "x") == 6)
        await #expect(throws: LockstepError.self) { _ = try await ledgers[2].deposit(1, to: "y") }
        try rig.run(heal)
        let healed = try await nodes[1].view { $0.number > left.number && $0.members.count == 3 }
        #expect(nodes[1].names(in: healed) == ["a", "b", "c"])
        while (try? await ledgers[2].balance(of: "x")) != 6 { try await Task.sleep(for: .milliseconds(10)) }
        #expect(try await ledgers[1].balance(of: "y") == 0)
        await leave(nodes)
    }

    /// No member has a majority during the outage. A member that is reached late is excluded, and rejoins.
    @Test("All members continue after an outage of the whole network")
    func allGoOnWhenANetworkThatWasGoneIsBack() async throws {
        let rig = Rig()
        let nodes = try await rig.found(rejoin: .automatically)
        let ledgers = try await hostLedger(on: nodes)
        #expect(try await ledgers[0].deposit(5, to: "x") == 5)
        let view = nodes[0].membership.view
        for host in 1...3 { try rig.run("cut_off \(host)") }
        // Until the devices have given each other up.
        for node in nodes {
            for other in view.members where other.incarnation != node.membership.me.incarnation {
                while (node.membership.inbox.memory(of: other.incarnation) as? any RemoteMemory)?.isOpen == true {
                    try await Task.sleep(for: .milliseconds(10))
                }
            }
        }
        for host in 1...3 { try rig.run("heal \(host)") }
        for node in nodes { _ = try await node.view { $0.number > view.number && $0.members.count == 3 } }
        for ledger in ledgers {
            while (try? await ledger.balance(of: "x")) != 5 { try await Task.sleep(for: .milliseconds(10)) }
        }
        for (place, ledger) in ledgers.enumerated() { #expect(try await ledger.deposit(1, to: "x") == 6 + place) }
        await leave(nodes)
    }

    @Test("A cluster whose network begins to drop full packets goes on with smaller packets")
    func mtuShrinks() async throws {
        let rig = Rig()
        let nodes = try await rig.found(rejoin: .automatically)
        let ledgers = try await hostLedger(on: nodes)
        for host in 1...3 { try rig.run("limit_packets_to \(host) 1500") }
        let bytes = [UInt8](repeating: 7, count: 50_000)
        for ledger in ledgers {
            // Calls fail while their node reconnects or rejoins.
            while (try? await ledger.store(bytes)) != bytes.count { try await Task.sleep(for: .milliseconds(10)) }
        }
        let membership = nodes[2].membership
        #expect(Set(membership.view.members.compactMap { membership.rdmaPacketSize(to: $0)?.bytes }) == [1024])
        for host in 1...3 { try rig.run("lift_limit \(host)") }
        await leave(nodes)
    }

    @Test("Joining without an RDMA route fails with the reason")
    func whereNothingLeadsToAPeerJoiningFailsWithTheReason() async throws {
        let rig = Rig()
        try rig.run("cut_off 2")
        let joining = ["a", "b", "c"].enumerated().map { place, name in
            Task { try await rig.join(name, on: place + 1) }
        }
        let error = await #expect(throws: LockstepError.self) { _ = try await joining[1].value }
        #expect(error?.message.contains("over RDMA") == true, "\(error?.message ?? "")")
        for task in joining { task.cancel() }
        for task in joining { if let node = try? await task.value { await node.leave() } }
        try rig.run("heal 2")
    }

    @Test("The error for a missing RDMA device lists the available ports")
    func aDeviceThatIsNotThereIsSaid() async throws {
        let configuration = Rig().configuration("a", on: 1, fabric: .verbs(device: "nobody", .plaintext))
        let error = await #expect(throws: LockstepError.self) { _ = try await Node.join(configuration) }
        #expect(error?.code == .invalidConfiguration && error?.message.contains("rdma1:1") == true)
    }

    /// The counts do not depend on the guest's speed.
    @Test("An awaited update takes fewer than three RDMA writes per peer")
    func anAwaitedUpdateTakesFewWrites() async throws {
        // So that there are few heartbeats meanwhile.
        let nodes = try await Rig(failureTimeout: .seconds(60)).found()
        let ledgers = try await hostLedger(on: nodes)
        for _ in 0..<50 { _ = try await ledgers[0].deposit(1, to: "x") }
        let before = nodes.map { $0.membership.rdmaCounts?.requests ?? 0 }
        let count = 200
        for _ in 0..<count { _ = try await ledgers[0].deposit(1, to: "x") }
        let perUpdateAndPeer = zip(nodes, before).map { node, before in
            Double((node.membership.rdmaCounts?.requests ?? 0) - before) / Double(count * 2)
        }
        // Two writes by the caller and one by each other member; a member that sleeps announces it, which takes more.
        print("writes for each update and peer: \(perUpdateAndPeer)")
        #expect(perUpdateAndPeer[0] < 3 && perUpdateAndPeer[1] < 2 && perUpdateAndPeer[2] < 2)
        await leave(nodes)
    }
}

@Suite("Killed processes in an RDMA cluster", .enabled(if: Rig.isHere), .onOwnThreads, .timeLimit(.minutes(2)))
struct VerbsProcessTests {
    @Test("An RDMA cluster continues after a member's process is killed")
    func clusterContinuesAfterAKill() async throws {
        async let end: Void = expectToBeKilled()
        let rig = Rig("killed-\(getpid())")
        async let a = rig.join("a", on: 1)
        async let b = rig.join("b", on: 2)
        let nodes = try await [a, b]
        let ledgers = try await hostLedger(on: nodes)
        while try await ledgers[0].balance(of: "c") < 10 { await Task.yield() }
        let child = try #require(nodes[0].membership.view.members.first { $0.name == "c" })
        #expect(kill(child.processID, SIGKILL) == 0)
        let view = try await nodes[0].view { $0.members.count == 2 }
        #expect(nodes[0].names(in: view) == ["a", "b"])
        let balance = try await ledgers[0].balance(of: "c")
        #expect(try await ledgers[1].deposit(1, to: "c") == balance + 1)
        await end
        await leave(nodes)
    }

    private func expectToBeKilled() async {
        await #expect(processExitsWith: .signal(SIGKILL)) {
            let node = try await Rig("killed-\(getppid())").join("c", on: 3)
            let ledger = try await node.host("ledger") { Ledger(actorSystem: $0) }
            while true { _ = try await ledger.deposit(1, to: "c") }
        }
    }
}
