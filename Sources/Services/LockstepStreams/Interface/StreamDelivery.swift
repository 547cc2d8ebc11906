import Lockstep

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

    var byteCount: Int { if case .record(let record, _) = content { record.byteCount } else { 0 } }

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
                    key: record.key.map { String(decoding: $0, as: UTF8.self) }, value: value,
                    isTombstone: record.value == nil, headers: record.headers))
        }
    }
}

/// A replicated actor that a stream calls: see ``RecordStream/addConsumer(_:from:calling:)``.
public protocol StreamReceiver: ReplicatedActor {
    /// Takes one record or gap, as an update. If the method throws, the node logs the error, and the next record follows.
    distributed func receive(_ delivery: StreamDelivery) throws
}
