/// A key of two parts, sorted by the first part and then by the second. The second part may be a pair itself.
///
/// ```swift
/// var messages = StoredMap<KeyPair<String, Int>, String>()
/// messages[KeyPair("alice", 7)] = "Hello"
/// let latest = messages[first: "alice"].last
/// ```
public struct KeyPair<First: StoredKey, Second: StoredKey>: StoredKey, Comparable {
    /// The part by which keys are sorted first.
    public var first: First
    /// The part by which keys with the same first part are sorted.
    public var second: Second

    /// Creates a key from its parts.
    public init(_ first: First, _ second: Second) {
        self.first = first
        self.second = second
    }

    /// The forms of both parts.
    public static var storedKeyForm: String { "(\(First.storedKeyForm), \(Second.storedKeyForm))" }

    /// Appends both parts.
    public func appendStoredKey(to bytes: inout [UInt8]) {
        first.appendStoredKey(to: &bytes)
        second.appendStoredKey(to: &bytes)
    }

    /// Reads both parts.
    public init?(storedKey bytes: inout ArraySlice<UInt8>) {
        guard let first = First(storedKey: &bytes), let second = Second(storedKey: &bytes) else { return nil }
        self.init(first, second)
    }

    /// Returns true if a stored map takes two keys for the same key.
    public static func == (one: Self, other: Self) -> Bool { one.rowKey == other.rowKey }

    /// Returns true if a stored map has one key before the other.
    public static func < (one: Self, other: Self) -> Bool { one.rowKey < other.rowKey }
}

extension KeyPair: Hashable where First: Hashable, Second: Hashable {}
