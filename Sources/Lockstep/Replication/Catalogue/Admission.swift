/// The reasons for which a node refuses new calls of a group. Timers, effects and sessions go on.
struct Admission: Sendable {
    var isLeaving = false
    /// The error while the node is at its memory limit, and the methods that it accepts all the same.
    var memory: (refusal: LockstepError, allowed: Set<UInt32>)?

    var isOpen: Bool { !isLeaving && memory == nil }

    /// The error for all new calls while the node is leaving.
    var leaving: LockstepError? { isLeaving ? .isLeaving : nil }

    /// Throws if a message is a call that the node refuses.
    func check(_ header: CallHeader, calling method: UInt32) throws(LockstepError) {
        guard header.kind == .call || header.kind == .clientCall || header.kind == .askedUpdate else { return }
        if let leaving { throw leaving }
        if let memory, !memory.allowed.contains(method) { throw memory.refusal }
    }
}
