/// The position of one published change, which is the same on all members and clients.
///
/// A reader keeps the cursor of the last change that it has handled, and resumes with ``Group/changes(after:)``.
@Wire
public struct ChangeCursor: Sendable, Hashable, Codable, Comparable, LosslessStringConvertible {
    /// The ``UpdateContext/version`` of the update that published the change.
    public let version: UInt64
    /// The change's index among the changes of its version, from 0; `Int.max` for the end of the version.
    public let index: Int

    package init(version: UInt64, index: Int) {
        self.version = version
        self.index = index
    }

    /// Returns the cursor after all changes of a version, such as a version that a query has returned with the state.
    public static func end(of version: UInt64) -> ChangeCursor { ChangeCursor(version: version, index: .max) }

    /// Reads the text of ``description``. Returns nil for any other text.
    public init?(_ description: String) {
        let parts = description.split(separator: "/", omittingEmptySubsequences: false)
        guard parts.count == 2, let version = UInt64(parts[0]) else { return nil }
        guard let index = parts[1] == "end" ? Int.max : Int(parts[1]), index >= 0 else { return nil }
        self.init(version: version, index: index)
    }

    /// A text form with the version and the index, such as `812/0` or `812/end`.
    public var description: String { index == .max ? "\(version)/end" : "\(version)/\(index)" }

    /// Compares two cursors of one group in the order of publication.
    public static func < (one: ChangeCursor, other: ChangeCursor) -> Bool {
        (one.version, one.index) < (other.version, other.index)
    }
}
