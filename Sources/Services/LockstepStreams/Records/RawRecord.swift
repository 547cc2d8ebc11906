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

extension RawRecord {
    /// Creates a record with the present time.
    init(key: String?, value: [UInt8]?, headers: [RecordHeader] = []) {
        self.init(time: Timestamp.present.milliseconds, key: key.map { Array($0.utf8) }, value: value, headers: headers)
    }

    /// The bytes of the key, the value and the headers.
    var byteCount: Int {
        let headerBytes = headers.reduce(0) { $0 + $1.name.utf8.count + ($1.value?.count ?? 0) }
        return (key?.count ?? 0) + (value?.count ?? 0) + headerBytes
    }
}
