import Lockstep

/// A record with its key and its value as bytes.
@Wire
struct RawRecord: Codable, Sendable {
    /// The offset in the partition; 0 until the record is stored.
    var offset = 0
    /// The time that the producer has given to the record, in milliseconds since 1970.
    let time: Int
    let key: [UInt8]?
    let value: [UInt8]?
    let headers: [RecordHeader]
}
