import Synchronization

/// The memory that one query of the past may take for loading and replaying. The present state comes first.
final class PastMemory: Sendable {
    /// The memory that a query gets even at the limit, so that the past of a small group can always be read.
    private static let negligibleBytes = 4 << 20
    /// The time between two samples, in which a load takes a few megabytes.
    private static let interval = Duration.milliseconds(2)

    private let group: GroupID
    /// The resident bytes at the beginning of the query, and those at which the query is refused; nil without a memory limit.
    private let allowed: ClosedRange<Int>?
    private let limitBytes: Int
    private let last = Mutex((deadline: interval.deadline, isExceeded: false))

    init(for group: GroupID, limitBytes: Int) {
        self.group = group
        self.limitBytes = limitBytes
        let used = limitBytes < .max ? ResidentMemory.usedBytes : nil
        // The last tenth is left to the writers.
        allowed = used.map { $0...max($0 + Self.negligibleBytes, limitBytes / 10 * 9) }
    }

    /// True from the first sample that has found too much memory in use.
    var isExceeded: Bool {
        guard let allowed else { return false }
        return last.withLock { last in
            if !last.isExceeded, now() >= last.deadline, let used = ResidentMemory.usedBytes {
                last = (Self.interval.deadline, used > allowed.upperBound)
            }
            return last.isExceeded
        }
    }

    /// Throws `overloaded` if a kept replica of about some bytes has to make way, because the node is about to refuse updates.
    func checkKept(bytes: Int) throws(LockstepError) {
        if let allowed, allowed.lowerBound > limitBytes / 20 * 19 { try check(needing: bytes) }
    }

    /// Throws `overloaded` if the query has taken too much memory, or if it never had room for some bytes.
    func check(needing bytes: Int = 0) throws(LockstepError) {
        guard let allowed, bytes > allowed.count || isExceeded else { return }
        throw LockstepError(
            .overloaded,
            """
            The past of "\(group)" needs a second copy of its state, and this node has only \(allowed.count >> 20) MiB of memory to \
            spare. Raise `memoryLimitBytes`, or read a backup on another host.
            """)
    }
}
