import LockstepShards

/// The version of a change. Each change of a key has a greater version than the change before.
///
/// A version is also a time: that of the change, by the cluster's clock. So one number serves conditional updates, reads as of a
/// version, and reads as of a time.
public struct Version: RawRepresentable, Codable, Sendable, Hashable, Comparable, CustomStringConvertible {
    /// The nanoseconds since 1970.
    public let rawValue: Int64

    /// Creates a version from its ``rawValue``.
    public init(rawValue: Int64) { self.rawValue = rawValue }

    /// Creates the version that follows all changes up to a time.
    public init(_ time: Timestamp) { rawValue = time.nanoseconds }

    /// The time of the change.
    public var time: Timestamp { Timestamp(nanoseconds: rawValue) }

    /// The ``rawValue`` in decimal digits.
    public var description: String { String(rawValue) }

    /// Returns whether one version is earlier than another.
    public static func < (one: Version, other: Version) -> Bool { one.rawValue < other.rawValue }
}

/// A value with the version of its last change.
public struct Versioned<Value: Sendable>: Sendable {
    /// The key of the value.
    public let key: String
    /// The value.
    public let value: Value
    /// The version of the change that has stored the value, or has changed its deadline.
    public let version: Version
    /// The time at which the key expires; nil if it does not expire.
    public let deadline: Timestamp?
}

extension Versioned: Equatable where Value: Equatable {}

/// The state that a key must have for an update to take place.
public enum Condition: Codable, Sendable, Hashable {
    /// Any state.
    case always
    /// The key has no value.
    case absent
    /// The key's last change has this version.
    case version(Version)

    func check(_ entry: Entry?) throws(StoreError) {
        let present = entry.map { Version(rawValue: $0.version) }
        let isMet =
            switch self {
            case .always: true
            case .absent: present == nil
            case .version(let version): present == version
            }
        guard isMet else { throw .conflict(present: present) }
    }
}
