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

    private static let headerSize = 48
    private static let recordHeaderSize = 16 + 2 * LogPosition.size

    /// A record with the number of its group.
    typealias Item = (group: UInt64, record: LogRecord)

    /// Returns the size of a batch, without padding.
    static func size(of items: [Item]) -> Int {
        items.reduce(headerSize) { $0 + recordHeaderSize + $1.record.bytes.count }
    }

    /// Divides the bytes of a batch, with its padding, among its records. A mark gets none.
    static func shares(of items: [Item], in bytes: Int) -> [Int] {
        let sizes = items.map { $0.record.isMark ? 0 : recordHeaderSize + $0.record.bytes.count }
        let total = max(sizes.reduce(0, +), 1)
        return sizes.map { bytes * $0 / total }
    }

    /// Replaces the contents of a buffer with the batch for an offset.
    func encode(_ items: [Item], at offset: Int, into buffer: BlockBuffer, blockBytes: Int) {
        buffer.removeAll()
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
        buffer[word: 40] = buffer.checksum(of: Self.headerSize..<buffer.count)
        buffer[word: 0] = buffer.checksum(of: 8..<Self.headerSize)
        buffer.append(zeros: buffer.count.roundedUp(to: blockBytes) - buffer.count)
    }

    /// Reads the batches in a part of a segment.
    struct Scanner {
        private let segment: Segment
        private let buffer: BlockBuffer
        private let blockBytes: Int
        /// The offset in the file at which the buffer begins.
        private let base: Int
        private var cursor = 0

        init(_ segment: Segment, _ range: Range<Int>, on disk: any Disk, into buffer: BlockBuffer) throws(LogError) {
            try disk.open(segment.file, forWriting: false, isDirect: true).read(range, into: buffer)
            self.segment = segment
            self.buffer = buffer
            blockBytes = disk.blockBytes
            base = range.lowerBound
        }

        /// The offset of the next batch in the file.
        var offset: Int { base + cursor }

        /// True if a later batch was begun. One batch is written at a time, so the batch at ``offset`` was durable by
        /// then.
        var isVouchedFor: Bool {
            stride(from: cursor + blockBytes, to: buffer.count, by: blockBytes).contains(where: hasHeader)
        }

        private func hasHeader(at start: Int) -> Bool {
            start + headerSize <= buffer.count && buffer[word: start + 8] == segment.directory
                && buffer[word: start + 16] == segment.number && buffer[word: start + 24] == base + start
                && buffer[word: start] == buffer.checksum(of: start + 8..<start + headerSize)
        }

        /// Returns the records of the next batch, of one group or of all; nil if no valid batch is there.
        mutating func next(of group: UInt64? = nil) -> [Item]? {
            guard hasHeader(at: cursor), case let size = Int(clamping: buffer[word: cursor + 32]),
                (headerSize...buffer.count - cursor).contains(size),
                buffer[word: cursor + 40] == buffer.checksum(of: cursor + headerSize..<cursor + size)
            else { return nil }
            var items = [Item]()
            var next = cursor + headerSize
            while case let start = next + recordHeaderSize, start <= cursor + size {
                guard case let count = Int(clamping: buffer[word: next + 8]), count <= cursor + size - start else {
                    return nil
                }
                if group == nil || group == buffer[word: next] {
                    let record = LogRecord(
                        start: LogPosition(in: buffer, at: next + 16),
                        end: LogPosition(in: buffer, at: start - LogPosition.size),
                        bytes: Array(buffer[start..<start + count]))
                    items.append((buffer[word: next], record))
                }
                next = start + count
            }
            cursor += size.roundedUp(to: blockBytes)
            return items
        }
    }
}
