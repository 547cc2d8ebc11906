import Glibc
import LockstepCoreTesting
import LockstepFabric
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepFixtures

/// One cluster that meets each fault in turn on the RDMA devices of the test rig. It is short enough for CI.
@Suite(
    "Successive faults in one RDMA cluster", .enabled(if: RDMAHosts.areEmulated), .onOwnThreads, .timeLimit(.minutes(2))
)
struct VerbsOneClusterTests {
    @Test("An RDMA cluster survives a kill, a join and a temporary partition")
    func aMemberIsKilledAnotherJoinsAndAThirdIsCutOffAndHealed() async throws {
        async let end: Void = expectToBeKilled()
        let rig = try Rig("one-\(getpid())")
        var configuration = rig.configuration("b", on: 2)
        configuration.rejoin = .automatically
        let returning = configuration
        async let a = rig.join("a", on: 1)
        async let b = rig.join(returning)
        let nodes = try await [a, b]
        let ledgers = try await hostLedger(on: nodes)
        #expect(try await nodes[0].status.members.map(\.link) == [nil, .verbs, .verbs])

        // Three members update.
        for ledger in ledgers {
            for _ in 0..<10 { _ = try await ledger.deposit(1, to: "x") }
        }
        for ledger in ledgers { #expect(try await ledger.balance(of: "x") == 20) }
        while try await ledgers[0].balance(of: "c") < 10 { try await Task.yieldUnlessCancelled() }

        // A large update travels in blocks, which one receiver forwards to the other.
        let blobs = try await hostEverywhere("blobs", on: nodes) { Blobs(actorSystem: $0) }
        let bytes = Blob.pattern(5_000_000, 1)
        try await blobs[0].read(bytes)
        #expect(try await blobs[1].all() == [Blob(bytes).digest])
        #expect(try await blobs[1].versions == 1)

        // One member is killed meanwhile: the others agree on its updates, and continue.
        let child = try #require(nodes[0].membership.view.members.first { $0.name == "c" })
        #expect(kill(child.processID, SIGKILL) == 0)
        for node in nodes {
            let view = try await node.view { $0.members.count == 2 }
            #expect(node.names(in: view) == ["a", "b"])
        }
        await end
        let balance = try await ledgers[0].balance(of: "c")
        #expect(try await ledgers[1].deposit(1, to: "c") == balance + 1)

        // Another takes its address, and with it the vote that the next fault needs. It is given the state.
        var successor = rig.configuration("late", on: 3)
        successor.listen = rig.configuration("c", on: 3).listen
        let late = try await rig.join(successor)
        let ledger = try await late.host("ledger") { Ledger(actorSystem: $0) }
        #expect(try await ledger.balance(of: "c") == balance + 1)
        #expect(try await ledger.deposit(1, to: "x") == 21)
        #expect(try await late.host("blobs") { Blobs(actorSystem: $0) }.all() == [Blob(bytes).digest])
        #expect(try await late.status.members.map(\.link) == [.verbs, .verbs, nil])

        // A cable is pulled: the isolated member stops, and the others continue.
        try rig.hosts.begin(.cutOff(2))
        let left = try await nodes[0].view { nodes[0].names(in: $0) == ["a", "late"] }
        #expect(try await ledgers[0].deposit(1, to: "x") == 22)
        await #expect(throws: LockstepError.self) { _ = try await ledgers[1].deposit(1, to: "y") }

        // The cable is plugged in again: the isolated member learns of its exclusion, rejoins and gets the state.
        try rig.hosts.end(.cutOff(2))
        let healed = try await nodes[0].view { $0.number > left.number && $0.members.count == 3 }
        #expect(nodes[0].names(in: healed) == ["a", "late", "b"])
        while (try? await ledgers[1].balance(of: "x")) != 22 { try await Task.sleep(for: .milliseconds(10)) }
        #expect(try await ledger.balance(of: "y") == 0)
        #expect(try await ledgers[1].deposit(1, to: "x") == 23)
        for ledger in [ledgers[0], ledger] { #expect(try await ledger.balance(of: "x") == 23) }
        await leave(nodes + [late])
    }

    private func expectToBeKilled() async {
        await #expect(processExitsWith: .signal(SIGKILL)) {
            let node = try await Rig("one-\(getppid())").join("c", on: 3)
            let ledger = try await node.host("ledger") { Ledger(actorSystem: $0) }
            _ = try await node.host("blobs") { Blobs(actorSystem: $0) }
            while true { _ = try await ledger.deposit(1, to: "c") }
        }
    }
}
