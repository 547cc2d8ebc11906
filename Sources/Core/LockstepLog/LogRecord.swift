import CLockstep

/// One update of a group, or the beginning of a view.
package struct LogEntry {
    package enum Kind: UInt8, Sendable {
        case update
        /// A view that the actor does not hear of. It has no version.
        case view
        /// A view that the actor hears of.
        case notifiedView
    }

    static let headerSize = 16

    package let kind: Kind
    /// The sender's place among the replicas of the view.
    package let sender: Int
    /// The sender's clock, in nanoseconds since 1970.
    package let time: Int64
    /// Valid only inside the call that lends the entry.
    package let payload: UnsafeRawBufferPointer

    package init(_ kind: Kind, sender: Int, time: Int64, payload: UnsafeRawBufferPointer) {
        self.kind = kind
        self.sender = sender
        self.time = time
        self.payload = payload
    }

    /// The size of the entry in a record, in bytes.
    package var size: Int { Self.headerSize + payload.count }

    /// Reads the entry at an offset; nil at the end of the bytes.
    package init?(in bytes: UnsafeRawBufferPointer, at offset: Int) {
        let start = offset + Self.headerSize
        guard start <= bytes.count else { return nil }
        let word = UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
        let end = start + Int(word & 0xFFFF_FFFF)
        guard end <= bytes.count, let kind = Kind(rawValue: UInt8(truncatingIfNeeded: word >> 48)) else { return nil }
        self.init(
            kind, sender: Int(word >> 32 & 0xFFFF),
            time: Int64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset + 8, as: Int64.self)),
            payload: UnsafeRawBufferPointer(rebasing: bytes[start..<end]))
    }
}

/// Consecutive entries of one group and one term. Each replica chooses for itself where its records end.
package struct LogRecord: Sendable {
    package let start: LogPosition
    package private(set) var end: LogPosition
    package private(set) var bytes: [UInt8] = []

    /// Creates a record without entries. It continues the term of `start` unless it is given another.
    package init(after start: LogPosition, term: UInt64? = nil) {
        end = start
        self.start = start
        end.term = term ?? start.term
    }

    package init(start: LogPosition, end: LogPosition, bytes: [UInt8]) {
        self.start = start
        self.end = end
        self.bytes = bytes
    }

    /// Creates a mark: a record without entries, which says that every holder has the entries up to an index on disk.
    package init(marking index: UInt64) {
        var position = LogPosition()
        position.index = index
        self.init(after: position)
    }

    package var isEmpty: Bool { bytes.isEmpty }

    /// True if a record of a batch is a mark. No other record is written without entries.
    package var isMark: Bool { isEmpty }

    /// True if the bytes lead from the chain of `start` to that of `end`.
    package var isChained: Bool { lockstep_crc32c(start.chain, bytes, bytes.count) == end.chain }

    package mutating func append(_ entry: LogEntry) {
        let word = UInt64(entry.kind.rawValue) << 48 | UInt64(entry.sender) << 32 | UInt64(entry.payload.count)
        let offset = bytes.count
        withUnsafeBytes(of: (word.littleEndian, entry.time.littleEndian)) { append(raw: $0) }
        append(raw: entry.payload)
        var next = end
        bytes.withUnsafeBytes { next.advance(over: entry, in: $0, at: offset) }
        end = next
    }

    private mutating func append(raw: UnsafeRawBufferPointer) { raw.withMemoryRebound(to: UInt8.self) { bytes += $0 } }

    /// True if the record is large enough: it is run and sent in one piece.
    package var isFull: Bool { bytes.count >= 1 << 17 }

    /// Appends the record that follows; false if this record is full, or `next` begins a term.
    package mutating func join(_ next: LogRecord) -> Bool {
        guard !isFull, next.end.term == end.term else { return false }
        bytes += next.bytes
        end = next.end
        return true
    }

    /// Visits the entries, each with the position behind it.
    package func forEach(_ body: (LogEntry, LogPosition) throws -> Void) rethrows {
        _ = try split { entry, position in
            try body(entry, position)
            return true
        }
    }

    /// Splits the record before the first entry that fails a test. The test is given the position behind the entry.
    package func split(while belongsToHead: (LogEntry, LogPosition) throws -> Bool) rethrows -> (
        head: LogRecord, tail: LogRecord
    ) {
        var position = start
        var offset = 0
        try bytes.withUnsafeBytes { bytes in
            while let entry = LogEntry(in: bytes, at: offset) {
                var next = position
                next.term = end.term
                next.advance(over: entry, in: bytes, at: offset)
                guard try belongsToHead(entry, next) else { return }
                position = next
                offset = offset + entry.size
            }
        }
        return (
            LogRecord(start: start, end: position, bytes: Array(bytes[..<offset])),
            LogRecord(start: position, end: end, bytes: Array(bytes[offset...]))
        )
    }

    /// Returns the entries between two indices.
    package func clamped(from first: UInt64, to last: UInt64) -> LogRecord {
        let rest = start.index < first ? split { $1.index <= first }.tail : self
        return end.index > last ? rest.split { $1.index <= last }.head : rest
    }
}

extension LogPosition {
    fileprivate mutating func advance(over entry: LogEntry, in bytes: UnsafeRawBufferPointer, at offset: Int) {
        index += 1
        chain = lockstep_crc32c(chain, bytes.baseAddress?.advanced(by: offset), entry.size)
        if entry.kind != .view {
            version = version + 1
            time = max(time, entry.time)
        }
    }
}
