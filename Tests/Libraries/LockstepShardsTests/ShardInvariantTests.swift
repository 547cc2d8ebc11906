import DequeModule
import Testing

@testable import Lockstep
@testable import LockstepEngine
@_spi(Services) @testable import LockstepShards

extension Node {
    /// Hosts an actor in shards that check their invariants after each step. A violation fails the running test.
    func hostChecked<Replica: ReplicatedActor>(
        _ name: GroupID, shards: Int, placement: ReplicaPlacement, options: GroupOptions,
        _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
    ) async throws -> Replica.Sharded where Replica.Sharded: ShardedHandle<Replica>, Replica.Effect == Never {
        // A replica runs outside the test's task, so a task of the test records the violations.
        let (violations, reporter) = AsyncStream<Shard.InvariantViolation>.makeStream()
        Task { for await violation in violations { Issue.record(violation) } }
        var tuning = ShardTuning()
        tuning.reportViolation = { reporter.yield($0) }
        return try await host(
            name, shards: .exactly(shards), placement: placement, options: options, tuning: tuning,
            performing: { _, _ in }, make)
    }
}

@Suite("The invariants of a shard")
struct ShardInvariantTests {
    /// Returns shard 0 of two, which has lent slot 1.
    private func lendingShard() -> Shard {
        let shard = Shard()
        shard.place = ("accounts", 0)
        shard.state.epoch = 1
        shard.state.pointers = SlotLayout(shards: 2)
        shard.state.holds[1] = SlotHold(isLent: true)
        return shard
    }

    private func violation(after damage: (inout Shard.State) throws -> Void) throws -> String {
        let shard = lendingShard()
        try shard.checkInvariants()
        try damage(&shard.state)
        return try #require(throws: Shard.InvariantViolation.self) { try shard.checkInvariants() }.description
    }

    @Test("A slot that stays held after its loan has come back is noticed")
    func forgottenHold() throws {
        #expect(try violation { $0.holds[1]?.isLent = false }.contains("neither lent nor arriving"))
    }

    @Test("A loan that stays behind when its slot moves is noticed")
    func loanLeftBehind() throws {
        #expect(try violation { $0.pointers.assign(1..<2, to: 1) }.contains("belongs to shard 1"))
    }

    @Test("A transaction that takes its slots in descending order is noticed")
    func descendingOrder() throws {
        let keys = [1, 0].map { KeyPosition(firstIn: $0).rawValue }
        let transaction = CrossShardTransaction(call: try EncodedCall(1) { _ in }, caller: .timer, keys: keys)
        #expect(try violation { $0.holds[1]?.queue.append(transaction) }.contains("out of order"))
    }

    @Test("Slots that leave without an order of the map are noticed")
    func moveWithoutOrder() throws {
        #expect(try violation { $0.leaving = 2..<4 }.contains("without an order"))
    }
}
