/// The position of one published change, which is the same on all members and clients.
///
/// A reader keeps the cursor of the last change that it has handled, and resumes with ``Group/changes(after:)``. Comparisons look only at
/// the version and the index, so they mean something only within one ``history`` of one group.
@Wire
public struct ChangeCursor: Sendable, Hashable, Codable, Comparable, LosslessStringConvertible {
    /// The ``UpdateContext/version`` of the update that published the change.
    public let version: UInt64
    /// The change's index among the changes of its version, from 0; `Int.max` for the end of the version.
    public let index: Int
    /// The history in which the version counts; nil for the group's present history.
    public let history: HistoryID?

    package init(version: UInt64, index: Int, history: HistoryID? = nil) {
        self.version = version
        self.index = index
        self.history = history
    }

    /// Returns the cursor after all changes of a version, such as a version that a query has returned with the state.
    ///
    /// - Parameters:
    ///   - version: The ``UpdateContext/version``.
    ///   - history: The ``UpdateContext/history``. Give it if the cursor is stored, and so may outlive a restore.
    public static func end(of version: UInt64, in history: HistoryID? = nil) -> ChangeCursor {
        ChangeCursor(version: version, index: .max, history: history)
    }

    /// Returns true if a group that has reached this cursor is known to have had the version of another cursor.
    func covers(_ other: ChangeCursor) -> Bool {
        version >= other.version && (other.history == nil || other.history == history)
    }

    /// Reads the text of ``description``. Returns nil for any other text.
    public init?(_ description: String) {
        let parts = description.split(separator: "/", omittingEmptySubsequences: false)
        guard (2...3).contains(parts.count), let version = UInt64(parts[0]) else { return nil }
        guard let index = parts[1] == "end" ? Int.max : Int(parts[1]), index >= 0 else { return nil }
        var history: HistoryID?
        if parts.count == 3 {
            guard let value = UInt64(parts[2], radix: 16) else { return nil }
            history = HistoryID(value: value)
        }
        self.init(version: version, index: index, history: history)
    }

    /// A text form with the version, the index and the history, such as `812/0/3f2504e04f8941d3` or `812/end`.
    public var description: String {
        let position = index == .max ? "\(version)/end" : "\(version)/\(index)"
        return history.map { "\(position)/\($0)" } ?? position
    }

    /// Returns whether two cursors have the same version and index.
    public static func == (one: ChangeCursor, other: ChangeCursor) -> Bool {
        (one.version, one.index) == (other.version, other.index)
    }

    /// Compares two cursors in the order of publication.
    public static func < (one: ChangeCursor, other: ChangeCursor) -> Bool {
        (one.version, one.index) < (other.version, other.index)
    }

    /// Hashes the version and the index.
    public func hash(into hasher: inout Hasher) {
        hasher.combine(version)
        hasher.combine(index)
    }
}
