import LockstepLog

/// An operator's request for the logs of a member. `docs/internals/backup.md` has the rules.
package enum BackupRequest: Hashable, Sendable, Codable {
    /// Asks for the ends of the logs.
    case survey
    /// Asks for the histories. The member keeps their files until the next such request, or until the connection ends.
    case pin
    /// Asks for a piece of a pinned file, from an offset that is a multiple of the disk's block.
    case read(file: String, offset: Int, count: Int)

    /// The silence after which a member ends the connection, and so frees the files.
    package static let silenceMax = Duration.nanoseconds(ClientLimit.silenceNanoseconds)

    var isValid: Bool {
        guard case .read(_, let offset, let count) = self else { return true }
        return (0..<Int.max / 2).contains(offset) && (0...BackupWriter.pieceBytes).contains(count)
    }
}

/// A member's answer to a ``BackupRequest``.
@Wire
package enum BackupReply: Hashable, Sendable, Codable {
    case survey(BackupSurvey)
    case pinned(PinnedHistories)
    /// Fewer bytes than were asked for if the file is damaged.
    case piece([UInt8])
    case refusal(String)
}

/// The ends of a member's logs. All times are nanoseconds since 1970.
package struct BackupSurvey: Hashable, Sendable, Codable {
    /// A log of which the member is a holder.
    package struct Log: Hashable, Sendable, Codable {
        package let origin: UInt64
        /// The index up to which no recovery takes entries back, and a time that the log has reached by then.
        package let committed: UInt64
        package let committedTime: Int64
        /// No later entry has run on any member.
        package let end: LogPosition

        package init(origin: UInt64, committed: UInt64, committedTime: Int64, end: LogPosition) {
            self.origin = origin
            self.committed = committed
            self.committedTime = committedTime
            self.end = end
        }
    }

    /// The member's clock before it has read the ends.
    package let time: Int64
    /// The groups that run or may soon run, and the logs that the member holds of them.
    package var active: Set<String> = []
    package var held: [String: Log] = [:]
    /// The groups that only data directories have, because the present release does not host them, and the member's logs of them.
    package var dormant: Set<String> = []
    package var kept: [String: Log] = [:]
    /// A time after the last deletion of a group.
    package var lastDeletionTime: Int64?

    package init(time: Int64) { self.time = time }
}

/// The histories whose files a member keeps for a backup.
package struct PinnedHistories: Hashable, Sendable, Codable {
    /// The identity of the data directory.
    package let directory: UInt64
    package let histories: [String: GroupHistory]
    package let revocations: Denials
    /// The beginning of the member's recovery window, in nanoseconds since 1970; nil if the member has none.
    package let windowStart: Int64?
}
