/// One use of a log file. Files are filled with zeros once and used again, so that a commit costs a single flush.
///
/// A segment holds batches, each of which begins at a block. `docs/internals/log-format.md` has the bytes.
package struct Segment: Sendable, Hashable, Codable {
    package let file: String
    /// Greater for each use of any file, so that the batches of an earlier use are not valid.
    package let number: UInt64
    /// The identity of the data directory.
    let directory: UInt64
    /// The size of the file if it is an archive, which is written once and never used again; otherwise nil.
    var archiveBytes: Int?

    /// The byte offsets of the words at the beginning of a batch.
    private enum BatchHeader {
        /// The checksum of the other words of the header.
        static let checksum = 0
        static let directory = 8
        static let segmentNumber = 16
        /// The offset of the batch in its file.
        static let offset = 24
        /// The size of the batch with its header, and without padding.
        static let size = 32
        static let recordsChecksum = 40
        static let end = 48
    }

    /// The byte offsets of the fields before the entries of a record.
    private enum RecordHeader {
        static let group = 0
        static let entriesSize = 8
        static let startPosition = 16
        static let endPosition = startPosition + LogPosition.size
        static let end = endPosition + LogPosition.size
    }

    /// A record with the number of its group.
    typealias Item = (group: UInt64, record: LogRecord)

    /// Returns the size of a batch, without padding.
    static func size(of items: [Item]) -> Int {
        items.reduce(BatchHeader.end) { $0 + RecordHeader.end + $1.record.bytes.count }
    }

    /// Divides the bytes of a batch, with its padding, among its records. A mark gets none.
    static func shares(of items: [Item], in bytes: Int) -> [Int] {
        let sizes = items.map { $0.record.isMark ? 0 : RecordHeader.end + $0.record.bytes.count }
        let total = max(sizes.reduce(0, +), 1)
        return sizes.map { bytes * $0 / total }
    }

    /// Replaces the contents of a buffer with the batch for an offset.
    func encode(_ items: [Item], at offset: Int, into buffer: BlockBuffer, blockBytes: Int) {
        buffer.removeAll()
        // The two checksums are filled in below.
        for word in [0, directory, number, UInt64(offset), UInt64(Self.size(of: items)), 0] {
            buffer.append(word: word)
        }
        for (group, record) in items {
            buffer.append(word: group)
            buffer.append(word: UInt64(record.bytes.count))
            record.start.append(to: buffer)
            record.end.append(to: buffer)
            buffer.append(record.bytes)
        }
        buffer[word: BatchHeader.recordsChecksum] = buffer.checksum(of: BatchHeader.end..<buffer.count)
        buffer[word: BatchHeader.checksum] = buffer.checksum(of: BatchHeader.directory..<BatchHeader.end)
        buffer.append(zeros: buffer.count.roundedUp(to: blockBytes) - buffer.count)
    }

    /// Reads the batches in a part of a segment.
    struct Scanner {
        private let segment: Segment
        private let buffer: BlockBuffer
        private let blockBytes: Int
        /// The offset in the file at which the buffer begins.
        private let base: Int
        /// The offset of the next batch in the buffer.
        private var cursor = 0

        init(_ segment: Segment, _ range: Range<Int>, on disk: any Disk, into buffer: BlockBuffer) throws(LogError) {
            try disk.open(segment.file, forWriting: false, isDirect: true).read(range, into: buffer)
            self.init(segment, in: buffer, at: range.lowerBound, blockBytes: disk.blockBytes)
        }

        /// Reads a buffer that has the segment's bytes from an offset on.
        init(_ segment: Segment, in buffer: BlockBuffer, at offset: Int, blockBytes: Int) {
            self.segment = segment
            self.buffer = buffer
            self.blockBytes = blockBytes
            base = offset
        }

        /// The offset of the next batch in the file.
        var offset: Int { base + cursor }

        /// True if a later batch was begun. One batch is written at a time, so the batch at ``offset`` was durable by
        /// then.
        var hasLaterBatch: Bool {
            stride(from: cursor + blockBytes, to: buffer.count, by: blockBytes).contains(where: hasHeader)
        }

        /// Returns true if an intact header is at an offset of the buffer, and was written for this place in this segment.
        private func hasHeader(at start: Int) -> Bool {
            guard start + BatchHeader.end <= buffer.count,
                buffer[word: start + BatchHeader.directory] == segment.directory,
                buffer[word: start + BatchHeader.segmentNumber] == segment.number,
                buffer[word: start + BatchHeader.offset] == base + start
            else { return false }
            let checksum = buffer.checksum(of: (start + BatchHeader.directory)..<(start + BatchHeader.end))
            return buffer[word: start + BatchHeader.checksum] == checksum
        }

        /// Returns the records of the next batch, of one group or of all; nil if no valid batch is there.
        mutating func next(of group: UInt64? = nil) -> [Item]? {
            guard hasHeader(at: cursor) else { return nil }
            let size = Int(clamping: buffer[word: cursor + BatchHeader.size])
            guard size >= BatchHeader.end, size <= buffer.count - cursor else { return nil }
            let records = (cursor + BatchHeader.end)..<(cursor + size)
            guard buffer[word: cursor + BatchHeader.recordsChecksum] == buffer.checksum(of: records),
                let items = items(in: records, of: group)
            else { return nil }
            cursor += size.roundedUp(to: blockBytes)
            return items
        }

        /// Returns the records of the next batch, and the bytes of the file that the batch takes with its padding.
        mutating func nextWithRange() -> (items: [Item], bytes: Range<Int>)? {
            let start = offset
            guard let items = next() else { return nil }
            return (items, start..<offset)
        }

        /// Decodes the records in a range of the buffer. Returns nil if a record reaches beyond that range.
        private func items(in range: Range<Int>, of wantedGroup: UInt64?) -> [Item]? {
            var items: [Item] = []
            var header = range.lowerBound
            while header + RecordHeader.end <= range.upperBound {
                let entries = header + RecordHeader.end
                let entriesSize = Int(clamping: buffer[word: header + RecordHeader.entriesSize])
                guard entriesSize <= range.upperBound - entries else { return nil }
                let group = buffer[word: header + RecordHeader.group]
                if wantedGroup == nil || wantedGroup == group {
                    let record = LogRecord(
                        start: LogPosition(in: buffer, at: header + RecordHeader.startPosition),
                        end: LogPosition(in: buffer, at: header + RecordHeader.endPosition),
                        bytes: Array(buffer[entries..<entries + entriesSize]))
                    items.append((group, record))
                }
                header = entries + entriesSize
            }
            return items
        }
    }
}
