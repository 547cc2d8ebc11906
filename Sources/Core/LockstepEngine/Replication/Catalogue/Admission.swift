/// The reasons for which a node refuses new calls of a group. Effects and sessions continue.
package struct Admission: Sendable {
    package var isLeaving = false
    /// The error while the node is at its memory limit or a disk is nearly full, and the methods that it accepts all the same.
    var growth: (refusal: LockstepError, allowed: Set<UInt32>)?
    /// The methods that timers may run meanwhile; nil at other times. The other timers wait.
    var methodsOfTimers: Set<UInt32>?
    /// The error while the node may not run its durable groups, because its mirror may have been promoted. New sessions get it too.
    package var fence: LockstepError?

    var isOpen: Bool { !isLeaving && growth == nil && fence == nil }

    /// The error for all new calls while the node is leaving.
    var leaving: LockstepError? { isLeaving ? .isLeaving : nil }

    /// The methods that the calls of other groups may run while a disk is nearly full; nil at other times.
    var methodsAtFullDisk: Set<UInt32>? { growth.flatMap { $0.refusal.isDiskNearlyFull ? $0.allowed : nil } }

    /// Throws if a message is a call that the node refuses.
    func check(_ header: CallHeader, calling method: UInt32) throws(LockstepError) {
        if let fence, header.kind == .session { throw fence }
        guard header.kind == .call || header.kind == .clientCall || header.kind == .askedUpdate else { return }
        if let refusal = leaving ?? fence { throw refusal }
        if let growth, !growth.allowed.contains(method) { throw growth.refusal }
    }
}

/// The reason for which a node lets no state grow.
package struct GrowthRefusal: Sendable, Equatable {
    let error: LockstepError
    /// False if the node also refuses the updates of ``GroupOptions/allowedAtMemoryLimit``.
    var allowsRemovals = true

    package static func == (one: Self, other: Self) -> Bool {
        one.error.message == other.error.message && one.allowsRemovals == other.allowsRemovals
    }
}
