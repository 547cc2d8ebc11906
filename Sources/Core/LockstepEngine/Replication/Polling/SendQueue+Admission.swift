import LockstepProtocol
import Synchronization

extension SendQueue {
    /// Changes which new calls this queue refuses.
    package func changeAdmission(_ change: (inout Admission) -> Void) {
        state.withLock { change(&$0.unavailableMethods.admission) }
    }

    var admission: Admission { state.withLock { $0.unavailableMethods.admission } }

    /// Throws if a timer has to wait until the memory or the disks have room, or the calls of another group until the disks have.
    func checkRoom(for message: CallArguments) throws {
        let admission = admission
        guard let refusal = admission.growth?.refusal else { return }
        try message.withBytes { bytes in
            guard let header = CallHeader(bytes), header.kind == .timer || header.kind == .forwarded,
                let allowed = header.kind == .timer ? admission.methodsOfTimers : admission.methodsAtFullDisk
            else { return }
            try header.forEachCall(in: bytes) { method, _ in if !allowed.contains(method) { throw refusal } }
        }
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
        return own + (questions.replies + hidden.replies).map(InFlight.reply)
    }
}
