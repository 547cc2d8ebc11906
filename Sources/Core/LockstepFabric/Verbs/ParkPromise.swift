/// One end of the protocol by which two threads without shared memory agree that one may sleep. It does no I/O.
///
/// Each end has a word in the other's memory: its own **number**, and the last of the other's numbers that it has seen.
/// An odd number says that this end parks or is about to, and it is also a **promise**: before this end pushes anything
/// again it makes the number even, and its first waking flush always wakes the peer. To echo the other's odd number is
/// the same promise. So an end may sleep when it has told the other its odd number and, checking after all its wake-ups
/// are armed, finds the promise: an echo of its number, or an odd number there. Two parked ends need no echo from each
/// other, which keeps them from waking each other for ever.
///
/// A wake-up uses the promise up, so a woken end takes another odd number before it sleeps again.
/// `docs/internals/models/park-wake/echo.pml` is checked exhaustively.
struct ParkPromise: Equatable {
    private var number: UInt32 = 0
    private var seen: UInt32 = 0
    private var theirNumber: UInt32 = 0
    private var theirEcho: UInt32 = 0
    private var owesWake = false
    private var isSpent = false

    /// The word to publish to the peer.
    var word: UInt64 { UInt64(number) << 32 | UInt64(seen) }

    /// Records the peer's word. Returns true if an echo must be sent.
    mutating func take(_ word: UInt64) -> Bool {
        theirNumber = UInt32(word >> 32)
        theirEcho = UInt32(truncatingIfNeeded: word)
        guard theirNumber != seen else { return false }
        seen = theirNumber
        guard Self.isParked(theirNumber) else { return false }
        owesWake = true
        return true
    }

    /// Records that the peer has woken this end, whether it slept or not.
    mutating func noteWake() { isSpent = true }

    /// Records that this end is about to sleep. Returns true if the peer must be told.
    mutating func park() -> Bool {
        defer { isSpent = false }
        if Self.isParked(number) {
            guard isSpent else { return false }
            number &+= 2
        } else {
            number &+= 1
        }
        return true
    }

    /// True if the peer has promised to wake this end. Check it after arming the wake-up and then taking the peer's
    /// word.
    var maySleep: Bool { theirEcho == number || Self.isParked(theirNumber) }

    /// Records that this end is about to push. Returns true if the peer must be told first.
    mutating func push() -> Bool {
        guard Self.isParked(number) else { return false }
        number &+= 1
        owesWake = true
        return true
    }

    /// Returns true if a waking flush owes the peer a wake-up, and clears that debt.
    mutating func takeWake() -> Bool {
        defer { owesWake = false }
        return owesWake
    }

    private static func isParked(_ number: UInt32) -> Bool { number & 1 == 1 }
}
