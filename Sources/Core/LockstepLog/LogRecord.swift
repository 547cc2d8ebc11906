import CLockstep

/// Consecutive entries of one group and one term. Each replica chooses for itself where its records end.
package struct LogRecord: Sendable {
    /// The size from which a record takes no further entries, because a record is run and sent in one piece.
    private static let fullBytes = 1 << 17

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
        if bytes.isEmpty { bytes.reserveCapacity(entry.size) }
        withUnsafeBytes(of: (word.littleEndian, entry.time.littleEndian)) { append(raw: $0) }
        append(raw: entry.payload)
        var next = end
        bytes.withUnsafeBytes { next.advance(over: entry, in: $0, at: offset) }
        end = next
    }

    private mutating func append(raw: UnsafeRawBufferPointer) { raw.withMemoryRebound(to: UInt8.self) { bytes += $0 } }

    /// True if the record should get no further entries.
    package var isFull: Bool { bytes.count >= Self.fullBytes }

    /// Appends the record that follows; false if this record is full, or `next` begins a term.
    package mutating func join(_ next: LogRecord) -> Bool {
        guard !isFull, next.end.term == end.term else { return false }
        bytes += next.bytes
        end = next.end
        return true
    }

    /// Visits the entries, without the checksums that their positions would need.
    package func forEachEntry(_ body: (LogEntry) -> Void) {
        bytes.withUnsafeBytes { bytes in
            var offset = 0
            while let entry = LogEntry(in: bytes, at: offset) {
                body(entry)
                offset += entry.size
            }
        }
    }

    /// Visits the entries, each with the position after it.
    package func forEach(_ body: (LogEntry, LogPosition) throws -> Void) rethrows {
        _ = try endOfPrefix { entry, position in
            try body(entry, position)
            return true
        }
    }

    /// Splits the record before the first entry that fails a test. The test is given the position after the entry.
    package func split(while belongsToHead: (LogEntry, LogPosition) throws -> Bool) rethrows -> (
        head: LogRecord, tail: LogRecord
    ) {
        let (position, offset) = try endOfPrefix(while: belongsToHead)
        return (
            LogRecord(start: start, end: position, bytes: Array(bytes[..<offset])),
            LogRecord(start: position, end: end, bytes: Array(bytes[offset...]))
        )
    }

    private func endOfPrefix(while isIncluded: (LogEntry, LogPosition) throws -> Bool) rethrows -> (
        position: LogPosition, offset: Int
    ) {
        var position = start
        var offset = 0
        try bytes.withUnsafeBytes { bytes in
            while let entry = LogEntry(in: bytes, at: offset) {
                var next = position
                next.term = end.term
                next.advance(over: entry, in: bytes, at: offset)
                guard try isIncluded(entry, next) else { return }
                position = next
                offset += entry.size
            }
        }
        return (position, offset)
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
            version += 1
            time = max(time, entry.time)
        }
    }
}

extension [LogRecord] {
    /// Appends the record that follows, as a part of the last record if possible.
    package mutating func append(joining record: LogRecord) {
        let isJoined = !isEmpty && self[count - 1].join(record)
        if !isJoined { append(record) }
    }
}
