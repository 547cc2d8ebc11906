/// One member's limit on the messages that may run, in a group that may have a ``Canary``.
///
/// The multicast asks the gate before it hands over a message. Without a canary the gate is always open. With a canary,
/// `OrderedMulticast+Canary.swift` moves the gate as the counters of the members allow.
struct CanaryGate: Sendable {
    /// The member that runs each message before the others; nil if there is none.
    let canary: Canary?
    /// True if this member is the canary.
    let isCanary: Bool
    /// The position from which no message may run yet; `.max` while the gate is open.
    private(set) var cleared: UInt64
    /// True if the canary has taken messages, and has not noted yet that it has survived them.
    private(set) var isAhead = false
    /// The stable position for which every message that may run has been taken.
    private var restedAt: UInt64 = 0

    /// - Parameter member: This member's place in the group.
    init(of member: Int, canary: Canary?) {
        self.canary = canary
        isCanary = canary?.place == member
        // A canary that does not announce waits for no other member.
        let waits = canary != nil && (!isCanary || canary?.announces == true)
        cleared = waits ? 0 : .max
    }

    /// True if the group has a canary.
    var hasCanary: Bool { canary != nil }

    /// True if the group has a canary that announces each message.
    var hasAnnouncements: Bool { canary?.announces == true }

    /// True if every stable message may run.
    var isOpen: Bool { cleared == .max }

    /// Returns true if the cursor, which is below the stable position, may be able to advance. Rounds without a message pass a closed
    /// gate, so each new stable position needs one look.
    @inline(__always)
    func mayAdvance(_ cursor: UInt64, towards stable: UInt64) -> Bool { cursor < cleared || restedAt < stable }

    /// Notes that every message that may run below a stable position has been taken.
    @inline(__always)
    mutating func noteRest(at stable: UInt64) { restedAt = stable }

    // MARK: - Moving the gate

    /// Lets the messages below a position run, in addition to those that may run already.
    mutating func clear(below position: UInt64) { cleared = max(cleared, position) }

    /// Lets no message run from a position on.
    mutating func close(at position: UInt64) { cleared = position }

    /// Lets every stable message run.
    mutating func open() { cleared = .max }

    // MARK: - At the canary

    /// Notes that the canary has taken messages. It takes no more until ``noteSurvived(below:)``.
    mutating func noteAhead() { isAhead = true }

    /// Notes that the canary has run the messages that it has taken.
    mutating func noteSurvived(below cursor: UInt64) {
        isAhead = false
        // Stable rounds without a message may follow the last message.
        restedAt = cursor
    }
}
