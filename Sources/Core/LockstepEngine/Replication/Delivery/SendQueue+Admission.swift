import LockstepProtocol
import Synchronization

extension SendQueue {
    /// Changes which new calls this queue refuses.
    package func changeAdmission(_ change: (inout Admission) -> Void) {
        state.withLock { change(&$0.unavailableMethods.admission) }
    }

    /// True while a task has claimed space in the ring, and has not committed its message.
    package var isBeingWritten: Bool {
        let uncommitted = state.withLock { $0.ring?.claims.uncommitted ?? 0 }
        return uncommitted > 0
    }

    /// The callers of committed messages, of queries, and of calls to all members.
    package var callsInFlight: [InFlight] {
        let own: [InFlight] = state.withLock { state in
            let queries = InFlight.queries(state.queries + state.unordered)
            return callers.all + state.untaken + [queries]
        }
        return own + questions.replies.map(InFlight.reply)
    }
}
