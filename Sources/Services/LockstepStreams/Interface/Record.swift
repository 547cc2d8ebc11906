import FoundationEssentials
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
    /// The headers, in their order.
    public let headers: [RecordHeader]
}

/// The place of a record in its stream.
public struct RecordID: Sendable, Hashable, Codable {
    /// The index of the partition, from 0.
    public let partition: Int
    /// The number of earlier records in the partition, including those that the retention has removed.
    public let offset: Int
}

/// A named value beside the value of a record, as in Kafka.
@Wire
public struct RecordHeader: Codable, Sendable, Hashable {
    /// The name, which may occur several times in a record.
    public let name: String
    /// The bytes; nil for Kafka's null.
    public let value: [UInt8]?

    /// Creates a header.
    public init(_ name: String, value: [UInt8]?) {
        self.name = name
        self.value = value
    }
}

/// The identity of a write, by which a stream recognizes that write when the program repeats it.
@Wire
public struct WriteID: Codable, Sendable, Hashable {
    /// The name of the producer, which stays the same when the program restarts.
    public let producer: String
    /// A number that rises with each of the producer's writes. It may have gaps.
    public let sequence: Int

    /// Creates an identity.
    public init(producer: String, sequence: Int) {
        self.producer = producer
        self.sequence = sequence
    }
}

/// Consecutive records that a reader does not get.
public struct Gap: Codable, Sendable, Hashable {
    /// The reasons for a gap.
    public enum Reason: String, Codable, Sendable {
        /// The retention or an operator has removed the records before they were read.
        case removed
        /// The value is not of the reader's type. A reader of `[UInt8]` can read it.
        case undecodable
        /// A Kafka producer has compressed the records. Only Kafka clients can read them.
        case compressed
    }

    /// The index of the partition.
    public let partition: Int
    /// The offsets of the records.
    public let offsets: Range<Int>
    /// The reason why the reader does not get the records.
    public let reason: Reason
}

/// An element of a stream, as a reader gets it. The events of a partition cover each offset once, in ascending order.
public enum StreamEvent<Value: Sendable>: Sendable {
    /// The next record of a partition.
    case record(Record<Value>)
    /// The next records of a partition cannot be read.
    case missed(Gap)
}

/// An event whose value has not been decoded yet. An actor that consumes a stream takes this type.
@Wire
public struct StreamDelivery: Codable, Sendable {
    @Wire
    enum Content: Codable, Sendable {
        case record(RawRecord, partition: Int)
        case gap(Gap)
    }

    private let content: Content

    init(_ content: Content) { self.content = content }

    var partition: Int {
        switch content {
        case .record(_, let partition): partition
        case .gap(let gap): gap.partition
        }
    }

    var offsets: Range<Int> {
        switch content {
        case .record(let record, _): record.offset..<record.offset + 1
        case .gap(let gap): gap.offsets
        }
    }

    var byteCount: Int {
        guard case .record(let record, _) = content else { return 0 }
        return record.headers.reduce((record.key?.count ?? 0) + (record.value?.count ?? 0)) {
            $0 + $1.name.utf8.count + ($1.value?.count ?? 0)
        }
    }

    /// Returns the event, with the value as a type. A value of another type gives a gap.
    public func event<Value: Codable & Sendable>(as type: Value.Type = Value.self) -> StreamEvent<Value> {
        switch content {
        case .gap(let gap): return .missed(gap)
        case .record(let record, let partition):
            guard let value: Value = ValueCoding.value(in: record.value) else {
                return .missed(Gap(partition: partition, offsets: offsets, reason: .undecodable))
            }
            let time = Timestamp(nanoseconds: Int64(clamping: Int128(record.time) * 1_000_000))
            return .record(
                Record(
                    id: RecordID(partition: partition, offset: record.offset), time: time,
                    key: record.key.map { String(decoding: $0, as: UTF8.self) }, value: value, headers: record.headers))
        }
    }
}

/// The bytes of a value, in the forms that programs for Kafka use: bytes as they are, a string as UTF-8, and any other value as JSON.
enum ValueCoding {
    static func bytes<Value: Encodable>(of value: Value) throws -> [UInt8] {
        if Value.self == [UInt8].self, let bytes = value as? [UInt8] { return bytes }
        if Value.self == Data.self, let data = value as? Data { return Array(data) }
        if Value.self == String.self, let text = value as? String { return Array(text.utf8) }
        return Array(try JSONEncoder().encode(value))
    }

    /// Returns nil for bytes of another type. Kafka's null is read as no bytes, or as the null of JSON.
    static func value<Value: Decodable>(in bytes: [UInt8]?) -> Value? {
        if Value.self == [UInt8].self { return (bytes ?? []) as? Value }
        if Value.self == Data.self { return Data(bytes ?? []) as? Value }
        if Value.self == String.self { return String(validating: bytes ?? [], as: UTF8.self).flatMap { $0 as? Value } }
        do {
            return .some(try JSONDecoder().decode(Value.self, from: Data(bytes ?? Array("null".utf8))))
        } catch {
            return .none
        }
    }
}
