import CLockstep
import Lockstep

/// A record with its key and its value as bytes.
@Wire
struct RawRecord: Codable, Sendable {
    var offset = 0
    /// The milliseconds since 1970.
    let time: Int
    let key: [UInt8]?
    let value: [UInt8]?
    let headers: [RecordHeader]
}

/// Records in version 2 of [Kafka's format](https://kafka.apache.org/documentation/#recordbatch). A stream stores all records in
/// this format, so the batches of Kafka clients pass through unchanged.
package struct RecordBatch {
    /// The most bytes of a batch.
    package static let bytesMax = 16 << 20
    private static let (headerBytes, checksumPlaces) = (61, 17..<21)

    let firstOffset: Int
    /// The number of records, at least 1.
    let count: Int
    /// The greatest time of a record, in milliseconds since 1970.
    let latestTime: Int
    /// The identity of the batch; nil if its producer is not idempotent.
    let producer: (id: Int, epoch: Int, sequence: Int)?
    private let (attributes, checksum, firstTime): (Int, Int, Int)
    private let bytes: ArraySlice<UInt8>

    /// Reads the header of the batch at which a reader stands, and passes the batch.
    init(from reader: inout ByteReader) throws(StreamError) {
        let start = reader.rest
        do {
            firstOffset = try reader.int64()
            var header = ByteReader(try reader.take(reader.int32()))
            bytes = start.dropLast(reader.rest.count)
            _ = try header.int32()
            guard try header.int8() == 2 else { throw ByteReader.Malformed() }
            (checksum, attributes, count) = (try header.int32(), try header.int16(), try header.int32() + 1)
            (firstTime, latestTime) = (try header.int64(), try header.int64())
            let identity = (id: try header.int64(), epoch: try header.int16(), sequence: try header.int32())
            producer = identity.id < 0 ? nil : identity
            guard try header.int32() == count, count > 0 else { throw ByteReader.Malformed() }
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

    var endOffset: Int { firstOffset &+ count }

    var isCompressed: Bool { attributes & 7 != 0 }

    /// True if the batch belongs to a transaction, or ends one.
    package var isTransactional: Bool { attributes & 0x30 != 0 }

    /// Returns the bytes to store. Throws unless the checksum is right, and the records are those that the header announces.
    /// Compressed records are not checked.
    package func checked() throws(StreamError) -> [UInt8] {
        guard Self.checksum(of: bytes) == checksum else { throw .corruptBatch("its checksum is wrong") }
        guard attributes & 7 <= 4 else { throw .corruptBatch("its compression is unknown") }
        guard count <= 64 * bytes.count else { throw .corruptBatch("it is too short for its number of records") }
        let actualTime = isCompressed ? max(firstTime, latestTime) : try checkRecords()
        var result = Array(bytes)
        // Some clients leave the latest time to the broker.
        if actualTime != latestTime {
            result.overwrite(35..<43, with: actualTime)
            result.overwrite(Self.checksumPlaces, with: Self.checksum(of: result[...]))
        }
        return result
    }

    /// Returns the greatest time of a record.
    private func checkRecords() throws(StreamError) -> Int {
        var latest = Int.min
        var place = 0
        do {
            try visitRecords(from: firstOffset, at: &place) { _, time, fields in
                latest = max(latest, time)
                _ = (try fields.varintBytes(), try fields.varintBytes())
                var headersLeft = try fields.varint()
                while headersLeft > 0, try fields.varintBytes() != nil {
                    _ = try fields.varintBytes()
                    headersLeft -= 1
                }
                guard headersLeft == 0, fields.rest.isEmpty else { throw ByteReader.Malformed() }
                return true
            }
        } catch {
            throw .corruptBatch("its records do not match its header")
        }
        return latest
    }

    private static func checksum(of bytes: ArraySlice<UInt8>) -> Int {
        bytes.dropFirst(checksumPlaces.upperBound).withUnsafeBytes {
            Int(Int32(bitPattern: lockstep_crc32c(0, $0.baseAddress, $0.count)))
        }
    }

    /// Calls `body` with the offset, the time and the further fields of each record from an offset on, until `body` returns false.
    ///
    /// - Parameter place: The number of bytes of the records before the offset, or 0 if that is not known. Afterwards it is that number
    ///   for the next record, or 0 after the last record.
    private func visitRecords(
        from offset: Int, at place: inout Int, _ body: (Int, Int, inout ByteReader) throws -> Bool
    ) throws {
        guard !isCompressed else { throw ByteReader.Malformed() }
        let records = bytes.dropFirst(Self.headerBytes)
        let wanted = min(max(0, offset &- firstOffset), count)
        var reader = ByteReader(records.dropFirst(place))
        defer { place = reader.rest.isEmpty ? 0 : records.count - reader.rest.count }
        for index in (place == 0 ? 0 : wanted)..<count {
            var fields = ByteReader(try reader.take(reader.varint()))
            guard index >= wanted else { continue }
            _ = try fields.int8()
            let time = firstTime &+ (try fields.varint())
            guard try fields.varint() == index else { throw ByteReader.Malformed() }
            guard try body(firstOffset &+ index, time, &fields) else { return }
        }
        guard reader.rest.isEmpty else { throw ByteReader.Malformed() }
    }

    /// Returns the first record from an offset on whose time is not before `time`.
    ///
    /// - Parameter isExact: False to count the batch as one record, as a compressed batch always does.
    func first(from offset: Int, notBefore time: Int, isExact: Bool) -> (offset: Int, time: Int)? {
        guard latestTime >= time else { return nil }
        guard isExact, !isCompressed else { return (max(offset, firstOffset), firstTime) }
        var found = nil as (offset: Int, time: Int)?
        var place = 0
        // The records of a batch without compression were checked before the batch was stored.
        try? visitRecords(from: offset, at: &place) { own, ownTime, _ in
            if ownTime >= time { found = (own, ownTime) }
            return found == nil
        }
        return found
    }

    /// Returns the records from an offset on, or a gap if the records are compressed.
    func deliveries(from offset: Int, of partition: Int) -> [StreamDelivery] {
        var place = 0
        return deliveries(from: offset, at: &place, limit: .max, of: partition)
    }

    /// Returns up to `limit` records. With the `place` of the last call, the earlier records need not be parsed again.
    func deliveries(from offset: Int, at place: inout Int, limit: Int, of partition: Int) -> [StreamDelivery] {
        var records: [RawRecord] = []
        do {
            try visitRecords(from: offset, at: &place) { own, time, fields in
                let key = try fields.varintBytes().map(Array.init)
                let value = try fields.varintBytes().map(Array.init)
                var headers = [RecordHeader]()
                var headersLeft = try fields.varint()
                while headersLeft > 0 {
                    let name = String(decoding: try fields.varintBytes() ?? [], as: UTF8.self)
                    headers.append(RecordHeader(name, value: try fields.varintBytes().map(Array.init)))
                    headersLeft -= 1
                }
                records.append(RawRecord(offset: own, time: time, key: key, value: value, headers: headers))
                return records.count < limit
            }
        } catch {
            place = 0
            let gap = Gap(
                partition: partition, offsets: min(offset, endOffset)..<endOffset,
                reason: isCompressed ? .compressed : .undecodable)
            return [StreamDelivery(.gap(gap))]
        }
        return records.map { StreamDelivery(.record($0, partition: partition)) }
    }

    /// Returns a batch of one value.
    package static func bytes(ofValue value: [UInt8]) -> [UInt8] {
        bytes(of: [RawRecord(time: 0, key: nil, value: value, headers: [])])
    }

    /// Returns a batch of some records, which all have the time of the first.
    static func bytes(of records: some Collection<RawRecord>) -> [UInt8] {
        var batch = ByteWriter()
        var fields = ByteWriter()
        let time = records.first?.time ?? 0
        batch.written.reserveCapacity(256)
        batch.written += repeatElement(0, count: 16)
        batch.int8(2)
        batch.written += repeatElement(0, count: 6)
        batch.int32(records.count - 1)
        for _ in 0..<2 { batch.int64(time) }
        // There is no producer, epoch or sequence.
        batch.written += repeatElement(255, count: 14)
        batch.int32(records.count)
        for (index, record) in records.enumerated() {
            fields.written.removeAll(keepingCapacity: true)
            fields.int16(0)
            fields.varint(index)
            fields.varintBytes(record.key)
            fields.varintBytes(record.value)
            fields.varint(record.headers.count)
            for header in record.headers {
                fields.varintBytes(Array(header.name.utf8))
                fields.varintBytes(header.value)
            }
            batch.varintBytes(fields.written)
        }
        batch.written.overwrite(8..<12, with: batch.written.count - 12)
        batch.written.overwrite(checksumPlaces, with: checksum(of: batch.written[...]))
        return batch.written
    }
}
