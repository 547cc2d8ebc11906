import DequeModule
import Glibc
import Synchronization

/// Keeps the messages that a node has partly sent below its ``ValueLimit`` together. Further messages wait in their order.
package final class PartBudget: Sendable {
    package let limit: ValueLimit
    private let state = Mutex(State())

    private struct State {
        var taken = 0
        var waiting: Deque<(bytes: Int, reply: PendingReply)> = []
    }

    init(_ limit: ValueLimit) { self.limit = limit }

    /// Waits until a message may be sent. The caller must return the bytes with ``giveBack(_:)``, unless this throws.
    nonisolated(nonsending) func take(_ bytes: Int, by deadline: Int64) async throws {
        let reply = PendingReply(onCancel: .ends)
        state.withLock { $0.waiting.append((bytes, reply)) }
        giveBack(0)
        let alarm = Task {
            guard !reply.isAnswered, deadline < .max else { return }
            try await sleep(for: .nanoseconds(max(0, deadline - now())))
            reply.fail(
                LockstepError(
                    .notExecuted,
                    "The call did not run: this node's earlier large calls have filled `valueLimitBytes` until the deadline. Make fewer at once."
                ))
        }
        defer { alarm.cancel() }
        do {
            try await reply.value(as: Void.self)
        } catch {
            // The next message may need less.
            giveBack(0)
            throw error
        }
    }

    func giveBack(_ bytes: Int) {
        var returned = bytes
        while let (next, reply) = state.withLock({ takeNext(from: &$0, after: exchange(&returned, with: 0)) }) {
            // Outside the lock, because a cancellation answers the reply too. The first outcome counts.
            reply.succeed(())
            while !reply.isAnswered { sched_yield() }
            if reply.failure != nil { returned = next }
        }
    }

    private func takeNext(from state: inout State, after returned: Int) -> (bytes: Int, reply: PendingReply)? {
        state.taken -= returned
        state.waiting.removeAll(where: \.reply.isAnswered)
        guard let next = state.waiting.first, state.taken == 0 || state.taken + next.bytes <= limit.bytes else {
            return nil
        }
        state.taken += next.bytes
        return state.waiting.removeFirst()
    }
}
