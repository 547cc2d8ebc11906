import Lockstep

/// A value in a stream, with its place.
public struct Record<Value: Sendable>: Sendable {
    /// The partition and the offset.
    public let id: RecordID
    /// The time that the producer has given to the record, in whole milliseconds.
    public let time: Timestamp
    /// The key; nil if the record has none. Bytes that are not UTF-8 are replaced by U+FFFD.
    public let key: String?
    /// The value.
    public let value: Value
    /// True if the record has no value, which deletes its key from a compacted stream. ``value`` is then nil or empty.
    public let isTombstone: Bool
    /// The headers, in their order.
    public let headers: [RecordHeader]
}
