import LockstepStorage

/// The key of a sorted map that keeps entries with the same first number together, such as the blocks of one file.
@Wire
struct NumberPair: Codable, Sendable, Comparable {
    let first: UInt64
    let second: UInt64

    init(_ first: UInt64, _ second: UInt64) {
        self.first = first
        self.second = second
    }

    static func < (one: Self, other: Self) -> Bool { (one.first, one.second) < (other.first, other.second) }

    /// The keys from this key on that have the same first number.
    var onward: ClosedRange<Self> { self...Self(first, .max) }
}

extension NumberPair: StoredKey {
    static var storedKeyForm: String { "NumberPair" }

    func appendStoredKey(to key: inout [UInt8]) {
        first.appendStoredKey(to: &key)
        second.appendStoredKey(to: &key)
    }

    init?(storedKey key: inout ArraySlice<UInt8>) {
        guard let first = UInt64(storedKey: &key), let second = UInt64(storedKey: &key) else { return nil }
        self.init(first, second)
    }
}
