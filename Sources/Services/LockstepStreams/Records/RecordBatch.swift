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
        static let maxTimestamp = 35..<43
    }

    /// The bits of the field `attributes`.
    private enum Attribute {
        static let compression = 0b111
        static let isTransactional = 1 << 4
        static let isControlBatch = 1 << 5
    }

    private enum Compression: Int { case none, gzip, snappy, lz4, zstd }

    /// The most bytes of a batch. A batch is stored in one update and fetched as a whole, so it delays other calls of its group.
    package static let bytesMax = 16 << 20
    /// The most records for each byte of a compressed batch, whose records are not checked. Without this bound, a few bytes could
    /// use up billions of offsets.
    private static let recordsPerByteMax = 64
    /// The version of the format.
    private static let magic = 2
    /// The bytes before the first record.
    private static let headerBytes = 61

    /// The offset of the first record.
    let baseOffset: Int
    /// The number of records, at least 1.
    let recordCount: Int
    /// The greatest timestamp of a record.
    let maxTimestamp: Int
    /// Nil if the producer is not idempotent.
    let producer: ProducerIdentity?
    private let crc: Int
    private let attributes: Int
    private let baseTimestamp: Int
    /// The whole batch, with its header.
    private let bytes: ArraySlice<UInt8>

    /// Reads the header of the next batch of a reader, and moves the reader past that batch.
    init(from reader: inout ByteReader) throws(StreamError) {
        let start = reader.rest
        do {
            baseOffset = try reader.int64()
            let batchLength = try reader.int32()
            var header = ByteReader(try reader.take(batchLength))
            bytes = start.dropLast(reader.rest.count)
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
            guard recordCount > 0, recordCount == lastOffsetDelta + 1 else { throw ByteReader.Malformed() }
        } catch {
            throw .corruptBatch("its header is not that of version 2")
        }
    }

    /// Reads the header of bytes that are exactly one batch.
    package init(_ bytes: [UInt8]) throws(StreamError) {
        guard bytes.count <= Self.bytesMax else { throw .batchTooLarge(bytes: bytes.count) }
        var reader = ByteReader(bytes[...])
        try self.init(from: &reader)
        guard reader.rest.isEmpty else { throw .corruptBatch("further bytes follow it") }
    }

    /// The offset after the last record.
    var endOffset: Int { baseOffset &+ recordCount }

    var isCompressed: Bool { attributes & Attribute.compression != Compression.none.rawValue }

    /// True if the batch belongs to a transaction, or ends one.
    package var isTransactional: Bool { attributes & (Attribute.isTransactional | Attribute.isControlBatch) != 0 }

    // MARK: - Checking

    /// Returns the bytes to store. Throws unless the checksum is right, and the records are those that the header announces.
    /// Compressed records are not checked.
    package func checked() throws(StreamError) -> [UInt8] {
        guard Self.crc(of: bytes) == crc else { throw .corruptBatch("its checksum is wrong") }
        guard Compression(rawValue: attributes & Attribute.compression) != nil else {
            throw .corruptBatch("its compression is unknown")
        }
        guard recordCount <= Self.recordsPerByteMax * bytes.count else {
            throw .corruptBatch("it is too short for its number of records")
        }
        let actualMaxTimestamp = isCompressed ? max(baseTimestamp, maxTimestamp) : try checkRecords()
        var result = Array(bytes)
        // Some clients leave this field to the broker.
        if actualMaxTimestamp != maxTimestamp {
            result.overwrite(Field.maxTimestamp, with: actualMaxTimestamp)
            result.overwrite(Field.crc, with: Self.crc(of: result[...]))
        }
        return result
    }

    /// Parses each record without copying it, and returns the greatest timestamp.
    private func checkRecords() throws(StreamError) -> Int {
        var greatest = Int.min
        var bytePosition = 0
        do {
            try visitRecords(from: baseOffset, at: &bytePosition) { _, timestamp, fields in
                greatest = max(greatest, timestamp)
                _ = try fields.varintBytes()  // key
                _ = try fields.varintBytes()  // value
                let headersCount = try fields.varint()
                guard headersCount >= 0 else { throw ByteReader.Malformed() }
                for _ in 0..<headersCount {
                    let headerKey = try fields.varintBytes()
                    guard headerKey != nil else { throw ByteReader.Malformed() }
                    _ = try fields.varintBytes()  // headerValue
                }
                guard fields.rest.isEmpty else { throw ByteReader.Malformed() }
                return true
            }
        } catch {
            throw .corruptBatch("its records do not match its header")
        }
        return greatest
    }

    /// Returns the value that the field `crc` of a batch must have, as a signed number.
    private static func crc(of batch: ArraySlice<UInt8>) -> Int {
        batch.dropFirst(Field.crc.upperBound).withUnsafeBytes {
            Int(Int32(bitPattern: lockstep_crc32c(0, $0.baseAddress, $0.count)))
        }
    }

    // MARK: - Reading

    /// Calls `body` for each record from an offset on, until `body` returns false. Throws for a compressed batch.
    ///
    /// - Parameters:
    ///   - bytePosition: The position of the record at `offset`, counted from the first record, or 0 if that is not known.
    ///     Afterwards it is the position of the next record, or 0 after the last record.
    ///   - body: Gets the record's offset, its timestamp, and a reader of its key, its value and its headers.
    private func visitRecords(
        from offset: Int, at bytePosition: inout Int,
        _ body: (_ offset: Int, _ timestamp: Int, _ fields: inout ByteReader) throws -> Bool
    ) throws {
        guard !isCompressed else { throw ByteReader.Malformed() }
        let records = bytes.dropFirst(Self.headerBytes)
        let firstWanted = min(max(0, offset &- baseOffset), recordCount)
        let firstParsed = bytePosition == 0 ? 0 : firstWanted
        var reader = ByteReader(records.dropFirst(bytePosition))
        defer { bytePosition = reader.rest.isEmpty ? 0 : records.count - reader.rest.count }
        for index in firstParsed..<recordCount {
            let length = try reader.varint()
            var fields = ByteReader(try reader.take(length))
            guard index >= firstWanted else { continue }
            try fields.skip(Int8.self, "attributes")
            let timestampDelta = try fields.varint()
            let offsetDelta = try fields.varint()
            guard offsetDelta == index else { throw ByteReader.Malformed() }
            guard try body(baseOffset &+ offsetDelta, baseTimestamp &+ timestampDelta, &fields) else { return }
        }
        guard reader.rest.isEmpty else { throw ByteReader.Malformed() }
    }

    /// Returns the offset and the timestamp of the batch as a whole, for a search that does not parse the records.
    func start(from offset: Int) -> (offset: Int, time: Int) { (max(offset, baseOffset), baseTimestamp) }

    /// Returns the first record from an offset on whose timestamp is not before `time`. A compressed batch counts as one record.
    func firstRecord(from offset: Int, notBefore time: Int) -> (offset: Int, time: Int)? {
        guard maxTimestamp >= time else { return nil }
        guard !isCompressed else { return start(from: offset) }
        var found: (offset: Int, time: Int)?
        var bytePosition = 0
        // The records of a batch without compression were checked before the batch was stored, so parsing them cannot fail.
        try? visitRecords(from: offset, at: &bytePosition) { recordOffset, timestamp, _ in
            if timestamp >= time { found = (recordOffset, timestamp) }
            return found == nil
        }
        return found
    }

    /// Returns the records from an offset on, or a gap if the records are compressed.
    func deliveries(from offset: Int, of partition: Int) -> [StreamDelivery] {
        var bytePosition = 0
        return deliveries(from: offset, at: &bytePosition, limit: .max, of: partition)
    }

    /// Returns up to `limit` records from an offset on, or a gap if the records are compressed.
    ///
    /// - Parameter bytePosition: 0, or the value that the last call has left. With that value, earlier records are not parsed again.
    func deliveries(from offset: Int, at bytePosition: inout Int, limit: Int, of partition: Int) -> [StreamDelivery] {
        var records: [RawRecord] = []
        do {
            try visitRecords(from: offset, at: &bytePosition) { recordOffset, timestamp, fields in
                let key = try fields.varintBytes().map(Array.init)
                let value = try fields.varintBytes().map(Array.init)
                let headersCount = try fields.varint()
                var headers: [RecordHeader] = []
                while headers.count < headersCount {
                    let headerKey = String(decoding: try fields.varintBytes() ?? [], as: UTF8.self)
                    let headerValue = try fields.varintBytes().map(Array.init)
                    headers.append(RecordHeader(headerKey, value: headerValue))
                }
                records.append(
                    RawRecord(offset: recordOffset, time: timestamp, key: key, value: value, headers: headers))
                return records.count < limit
            }
        } catch {
            bytePosition = 0
            let gap = Gap(
                partition: partition, offsets: min(offset, endOffset)..<endOffset,
                reason: isCompressed ? .compressed : .undecodable)
            return [StreamDelivery(.gap(gap))]
        }
        return records.map { StreamDelivery(.record($0, partition: partition)) }
    }

    // MARK: - Writing

    /// Returns a batch of one value.
    package static func bytes(ofValue value: [UInt8]) -> [UInt8] {
        bytes(of: [RawRecord(time: 0, key: nil, value: value, headers: [])])
    }

    /// Returns a batch of some records, which all get the time of the first record.
    static func bytes(of records: some Collection<RawRecord>) -> [UInt8] {
        let timestamp = records.first?.time ?? 0
        var batch = ByteWriter()
        // A batch of one small record then needs one allocation.
        batch.written.reserveCapacity(256)
        batch.int64(0)  // baseOffset, which the log sets
        batch.int32(0)  // batchLength, which is set below
        batch.int32(0)  // partitionLeaderEpoch
        batch.int8(magic)
        batch.int32(0)  // crc, which is set below
        batch.int16(0)  // attributes
        batch.int32(records.count - 1)  // lastOffsetDelta
        batch.int64(timestamp)  // baseTimestamp
        batch.int64(timestamp)  // maxTimestamp
        batch.int64(-1)  // producerId
        batch.int16(-1)  // producerEpoch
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
        batch.written.overwrite(Field.batchLength, with: batch.written.count - Field.batchLength.upperBound)
        batch.written.overwrite(Field.crc, with: crc(of: batch.written[...]))
        return batch.written
    }
}
