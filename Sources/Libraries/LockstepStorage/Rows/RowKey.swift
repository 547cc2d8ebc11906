import Glibc
import Lockstep

/// An encoded key, ordered by its bytes.
struct RowKey: Comparable, Hashable, Codable, WireCodable, Sendable {
    let bytes: [UInt8]

    init(_ bytes: [UInt8]) { self.bytes = bytes }
    init(wire reader: inout WireReader) throws { bytes = try reader.read() }

    func write(to writer: inout WireWriter) throws { try writer.write(bytes) }

    /// Returns the hash of a write for the audit. The value is nil for a removal.
    func hash(with value: (some Encodable)?) -> UInt64 {
        StateHasher.digest { writer in
            try write(to: &writer)
            if let value { try writer.write(value) }
        }
    }

    func decoded<Key: StoredKey>() throws -> Key {
        var rest = bytes[...]
        guard let key = Key(storedKey: &rest), rest.isEmpty else {
            throw LockstepError.undecodable(Key.self, because: "the key is invalid")
        }
        return key
    }

    /// The least key above this key.
    var successor: RowKey { RowKey(bytes + [0]) }

    /// The least key above all keys that begin with this key; nil if there is none.
    var endOfPrefix: RowKey? { bytes.lastIndex { $0 < .max }.map { RowKey(bytes[..<$0] + [bytes[$0] + 1]) } }

    static func < (one: RowKey, other: RowKey) -> Bool {
        let order = memcmp(one.bytes, other.bytes, min(one.bytes.count, other.bytes.count))
        return order == 0 ? one.bytes.count < other.bytes.count : order < 0
    }
}

/// The keys of a scan, and its direction.
struct RowRange: Sendable {
    var start = RowKey([])
    /// The first key after the range; nil if the range has no end.
    var end: RowKey?
    var isReversed = false

    var isEmpty: Bool { end.map { $0 <= start } == true }

    /// Returns the part that a scan visits after a key.
    func rest(after key: RowKey) -> RowRange {
        isReversed ? RowRange(start: start, end: key, isReversed: true) : RowRange(start: key.successor, end: end)
    }
}
