/// A point between two entries of a group's log. It has the same value on every replica.
package struct LogPosition: Sendable, Hashable, Codable, Comparable {
    /// The term of the entry before this point. Each recovery of a group begins a greater one.
    package var term: UInt64 = 0
    /// The number of entries before this point.
    package var index: UInt64 = 0
    /// The number of entries that the actor counts as updates.
    package var version: UInt64 = 0
    /// The latest time of these updates, in nanoseconds since 1970.
    package var time: Int64 = 0
    /// The CRC32C of all entries before this point.
    package var chain: UInt32 = 0

    /// Creates the beginning of a log.
    package init() {}

    /// Orders the ends of logs: the later term wins, and then the longer log.
    package static func < (one: Self, other: Self) -> Bool { (one.term, one.index) < (other.term, other.index) }
}

extension LogPosition {
    static let size = 40

    init(in buffer: BlockBuffer, at offset: Int) {
        term = buffer[word: offset]
        index = buffer[word: offset + 8]
        version = buffer[word: offset + 16]
        time = Int64(bitPattern: buffer[word: offset + 24])
        chain = UInt32(truncatingIfNeeded: buffer[word: offset + 32])
    }

    func append(to buffer: BlockBuffer) {
        for word in [term, index, version, UInt64(bitPattern: time), UInt64(chain)] { buffer.append(word: word) }
    }
}
