import Lockstep

/// The orphans that each mount has looked at.
///
/// The tree does not know a mount's readers, because registering them would write to the log. So an orphan stays until each mount
/// has had the chance to pin it for its readers.
@Wire
struct MountProgress: Codable, Sendable {
    /// The time of the newest orphan, in nanoseconds.
    private(set) var lastOrphan: UInt64 = 0
    /// For the session of each mount, the time of the last orphan that this mount no longer needs.
    private var released: [SessionKey: UInt64] = [:]

    /// Returns the time of a new orphan, which is later than that of all earlier orphans.
    mutating func addOrphan(at now: Timestamp) -> UInt64 {
        lastOrphan = max(lastOrphan + 1, UInt64(clamping: now.nanoseconds))
        return lastOrphan
    }

    mutating func release(through time: UInt64, by mount: SessionKey) {
        released[mount] = max(released[mount, default: 0], min(time, lastOrphan))
    }

    mutating func remove(_ mount: SessionKey) { released[mount] = nil }

    /// Returns true if no mount needs the orphan of a time.
    func isReleased(_ orphan: UInt64) -> Bool { released.values.allSatisfy { $0 >= orphan } }
}
