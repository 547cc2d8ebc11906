import CLockstep
import Lockstep

/// Records in version 2 of [Kafka's format](https://kafka.apache.org/documentation/#recordbatch). A stream stores all records in
/// this format, so the batches of Kafka clients pass through unchanged.
///
/// The fields have the names of that specification. Timestamps are in milliseconds since 1970.
package struct RecordBatch {
    /// The identity that an idempotent producer gives to a batch, by which a repeated batch is recognized.
    struct ProducerIdentity {
        let producerID: Int
        let producerEpoch: Int
        let baseSequence: Int
    }

    /// The positions of those fields of the header that are overwritten in place.
    enum Field {
        static let baseOffset = 0..<8
        /// The number of bytes after this field.
        static let batchLength = 8..<12
        /// The CRC-32C of all bytes after this field. So the base offset can change without a new checksum.
        static let crc = 17..<21
        static let attributes = 21..<23
        static let maxTimestamp = 35..<43
        static let recordsCount = 57..<61
    }

    /// The bits of the field `attributes`.
    private enum Attribute {
        static let compression = 0b111
        static let isLogAppendTime = 1 << 3
        static let isTransactional = 1 << 4
        static let isControlBatch = 1 << 5
    }

    /// A record whose bytes are still those of its batch.
    struct Entry {
        let offset: Int
        let timestamp: Int
        /// The whole record, without its length.
        let bytes: ArraySlice<UInt8>
        /// A reader of the key, the value and the headers.
        var fields: ByteReader
    }

    /// The most bytes of a batch. A batch is stored in one update and fetched as a whole, so it delays other calls of its group.
    package static let bytesMax = 16 << 20
    /// The version of the format.
    private static let magic = 2
    /// The bytes before the first record.
    private static let headerBytes = 61

    /// The first offset. The compaction changes neither this offset nor ``endOffset``.
    let baseOffset: Int
    /// The offset after the last record.
    let endOffset: Int
    /// The number of records, which the compaction may have lowered to 0.
    let recordCount: Int
    /// The greatest timestamp of a record.
    let maxTimestamp: Int
    /// Nil if the producer is not idempotent.
    let producer: ProducerIdentity?
    private let crc: Int
    private let attributes: Int
    private let baseTimestamp: Int
    /// The whole batch, with its header.
    let bytes: [UInt8]

    /// Reads the header of bytes that are exactly one batch.
    package init(_ bytes: [UInt8]) throws(StreamError) {
        self.bytes = bytes
        do {
            var header = ByteReader(bytes[...])
            baseOffset = try header.int64()
            let batchLength = try header.int32()
            guard batchLength == header.rest.count else { throw ByteReader.Malformed() }
            try header.skip(Int32.self, "partitionLeaderEpoch")
            let magic = try header.int8()
            guard magic == Self.magic else { throw ByteReader.Malformed() }
            crc = try header.int32()
            attributes = try header.int16()
            let lastOffsetDelta = try header.int32()
            baseTimestamp = try header.int64()
            maxTimestamp = try header.int64()
            let identity = ProducerIdentity(
                producerID: try header.int64(), producerEpoch: try header.int16(), baseSequence: try header.int32())
            producer = identity.producerID < 0 ? nil : identity
            recordCount = try header.int32()
            endOffset = baseOffset &+ lastOffsetDelta &+ 1
            guard recordCount >= 0, recordCount <= lastOffsetDelta + 1 else { throw ByteReader.Malformed() }
        } catch {
            throw .corruptBatch("its header is not that of one batch of version 2")
        }
    }

    package var isCompressed: Bool { codec != .uncompressed }
    var isTransactional: Bool { attributes & Attribute.isTransactional != 0 }
    /// True if the batch ends a transaction.
    var isMarker: Bool { attributes & Attribute.isControlBatch != 0 }
    /// The time that the node has given to all records; nil if they have their producer's times.
    var logAppendTime: Int? { attributes & Attribute.isLogAppendTime != 0 ? maxTimestamp : nil }

    private var codec: Codec? { Codec(rawValue: attributes & Attribute.compression) }

    // MARK: - Checking

    /// Returns the batch to store. Throws unless the records are those that the header announces, and the topic's settings allow them.
    func admitted(by settings: TopicSettings, at now: Int) throws(StreamError) -> RecordBatch {
        try settings.check(batchBytes: bytes.count)
        guard Self.crc(of: bytes) == crc else { throw .corruptBatch("its checksum is wrong") }
        guard !isMarker, logAppendTime == nil else { throw .invalidRecord("its attributes are those of a broker") }
        guard recordCount > 0, recordCount == endOffset &- baseOffset else {
            throw .invalidRecord("its offsets have gaps")
        }
        let records = try decodedRecords()
        if isCompressed { try codec?.checkPortable(bytes[Self.headerBytes...]) }
        let times = try check(records, needKeys: settings.isCompacted)
        try settings.check(times, at: now)

        let wantedCodec = settings.codec == codec ? nil : settings.codec
        // Some clients leave the greatest timestamp to the broker.
        guard wantedCodec != nil || settings.usesLogAppendTime || times.upperBound != maxTimestamp else { return self }
        var result = bytes
        var attributes = attributes
        if let wantedCodec {
            result = try bytes[..<Self.headerBytes] + wantedCodec.compress(records)
            attributes = attributes & ~Attribute.compression | wantedCodec.rawValue
            try settings.check(batchBytes: result.count)
        }
        if settings.usesLogAppendTime { attributes |= Attribute.isLogAppendTime }
        result.overwrite(Field.attributes, with: attributes)
        result.overwrite(Field.maxTimestamp, with: settings.usesLogAppendTime ? now : times.upperBound)
        return try RecordBatch(Self.sealed(result))
    }

    /// Parses each record without copying it, and returns the range of the timestamps.
    private func check(_ records: ArraySlice<UInt8>, needKeys: Bool) throws(StreamError) -> ClosedRange<Int> {
        var least = Int.max
        var greatest = Int.min
        try forEachEntry(in: records) { entry in
            least = min(least, entry.timestamp)
            greatest = max(greatest, entry.timestamp)
            let key = try entry.fields.varintBytes()
            if needKeys, key == nil { throw StreamError.invalidRecord("each record of a compacted topic needs a key") }
            _ = try entry.fields.varintBytes()  // value
            let headersCount = try entry.fields.varint()
            guard headersCount >= 0 else { throw ByteReader.Malformed() }
            for _ in 0..<headersCount {
                let headerKey = try entry.fields.varintBytes()
                guard headerKey != nil else { throw ByteReader.Malformed() }
                _ = try entry.fields.varintBytes()  // headerValue
            }
            guard entry.fields.rest.isEmpty else { throw ByteReader.Malformed() }
        }
        return least...greatest
    }

    /// Returns the value that the field `crc` of a batch must have, as a signed number.
    private static func crc(of batch: [UInt8]) -> Int {
        batch.dropFirst(Field.crc.upperBound).withUnsafeBytes {
            Int(Int32(bitPattern: lockstep_crc32c(0, $0.baseAddress, $0.count)))
        }
    }

    // MARK: - Reading

    private func decodedRecords() throws(StreamError) -> ArraySlice<UInt8> {
        guard let codec else { throw .invalidRecord("its compression is unknown") }
        return try codec.decompress(bytes[Self.headerBytes...])
    }

    /// Calls `body` for each record. It cannot fail for a stored batch, which has passed its checks.
    func forEachEntry(_ body: (inout Entry) throws -> Void) throws(StreamError) {
        try forEachEntry(in: decodedRecords(), body)
    }

    private func forEachEntry(in records: ArraySlice<UInt8>, _ body: (inout Entry) throws -> Void) throws(StreamError) {
        do {
            var reader = ByteReader(records)
            var lastDelta = -1
            for _ in 0..<recordCount {
                let record = try reader.take(reader.varint())
                var fields = ByteReader(record)
                _ = try fields.int8()  // attributes
                let timestampDelta = try fields.varint()
                let offsetDelta = try fields.varint()
                guard offsetDelta > lastDelta, offsetDelta < endOffset &- baseOffset else {
                    throw ByteReader.Malformed()
                }
                lastDelta = offsetDelta
                var entry = Entry(
                    offset: baseOffset &+ offsetDelta, timestamp: logAppendTime ?? baseTimestamp &+ timestampDelta,
                    bytes: record, fields: fields)
                try body(&entry)
            }
            guard reader.rest.isEmpty else { throw ByteReader.Malformed() }
        } catch {
            throw error as? StreamError ?? .invalidRecord("its records do not match its header")
        }
    }

    /// Returns the records from an offset on, or a gap if they cannot be decoded.
    func deliveries(from offset: Int, of partition: Int) -> [StreamDelivery] {
        var deliveries: [StreamDelivery] = []
        do {
            try forEachEntry { entry in
                guard entry.offset >= offset else { return }
                let key = try entry.fields.varintBytes().map(Array.init)
                let value = try entry.fields.varintBytes().map(Array.init)
                let headersCount = try entry.fields.varint()
                var headers: [RecordHeader] = []
                while headers.count < headersCount {
                    let headerKey = String(decoding: try entry.fields.varintBytes() ?? [], as: UTF8.self)
                    headers.append(RecordHeader(headerKey, value: try entry.fields.varintBytes().map(Array.init)))
                }
                let record = RawRecord(
                    offset: entry.offset, time: entry.timestamp, key: key, value: value, headers: headers)
                deliveries.append(StreamDelivery(.record(record, partition: partition)))
            }
        } catch {
            return [
                StreamDelivery(
                    .gap(Gap(partition: partition, offsets: min(offset, endOffset)..<endOffset, reason: .undecodable)))
            ]
        }
        return deliveries
    }

    // MARK: - Writing

    /// Returns the batch with only some of its records, at their offsets and in its compression.
    func filter(_ isKept: (inout Entry) throws -> Bool) throws(StreamError) -> RecordBatch {
        var kept = ByteWriter()
        var count = 0
        var greatest = -1
        try forEachEntry { entry in
            guard try isKept(&entry) else { return }
            kept.varint(entry.bytes.count)
            kept.written += entry.bytes
            count += 1
            greatest = max(greatest, entry.timestamp)
        }
        guard count < recordCount else { return self }
        var result = Array(bytes[..<Self.headerBytes])
        if count > 0, let codec {
            result += try codec.compress(kept.written[...])
        } else {
            result.overwrite(Field.attributes, with: attributes & ~Attribute.compression)
        }
        result.overwrite(Field.recordsCount, with: count)
        result.overwrite(Field.maxTimestamp, with: greatest)
        return try RecordBatch(Self.sealed(result))
    }

    /// Gives a batch its length and its checksum.
    private static func sealed(_ batch: consuming [UInt8]) -> [UInt8] {
        var batch = batch
        batch.overwrite(Field.batchLength, with: batch.count - Field.batchLength.upperBound)
        batch.overwrite(Field.crc, with: crc(of: batch))
        return batch
    }

    /// Returns the control batch that ends a transaction.
    static func marker(of producer: ProducerEpoch, isCommit: Bool, at time: Int) -> [UInt8] {
        var key = ByteWriter()
        key.int16(0)  // version
        key.int16(isCommit ? 1 : 0)  // type
        var value = ByteWriter()
        value.int16(0)  // version
        value.int32(0)  // coordinatorEpoch
        var batch = bytes(
            of: [RawRecord(time: time, key: key.written, value: value.written, headers: [])], inTransactionOf: producer)
        batch.overwrite(Field.attributes, with: Attribute.isTransactional | Attribute.isControlBatch)
        return sealed(batch)
    }

    /// Returns a batch of one value.
    package static func bytes(ofValue value: [UInt8]) -> [UInt8] {
        bytes(of: [RawRecord(time: 0, key: nil, value: value, headers: [])])
    }

    /// Returns a batch of some records, which all get the time of the first record.
    static func bytes(of records: some Collection<RawRecord>, inTransactionOf producer: ProducerEpoch? = nil) -> [UInt8]
    {
        let timestamp = records.first?.time ?? 0
        var batch = ByteWriter()
        // A batch of one small record then needs one allocation.
        batch.written.reserveCapacity(256)
        batch.int64(0)  // baseOffset, which the log sets
        batch.int32(0)  // batchLength, which is set below
        batch.int32(0)  // partitionLeaderEpoch
        batch.int8(magic)
        batch.int32(0)  // crc, which is set below
        batch.int16(producer == nil ? 0 : Attribute.isTransactional)  // attributes
        batch.int32(records.count - 1)  // lastOffsetDelta
        batch.int64(timestamp)  // baseTimestamp
        batch.int64(timestamp)  // maxTimestamp
        batch.int64(producer?.id ?? -1)  // producerId
        batch.int16(producer?.epoch ?? -1)  // producerEpoch
        batch.int32(-1)  // baseSequence
        batch.int32(records.count)  // recordsCount

        var fields = ByteWriter()
        for (offsetDelta, record) in records.enumerated() {
            fields.written.removeAll(keepingCapacity: true)
            fields.int8(0)  // attributes
            fields.varint(0)  // timestampDelta
            fields.varint(offsetDelta)
            fields.varintBytes(record.key)
            fields.varintBytes(record.value)
            fields.varint(record.headers.count)
            for header in record.headers {
                fields.varintBytes(Array(header.name.utf8))
                fields.varintBytes(header.value)
            }
            batch.varintBytes(fields.written)
        }
        return sealed(batch.written)
    }
}
