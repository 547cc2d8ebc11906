/// One update of a group, or the beginning of a view.
package struct LogEntry {
    package enum Kind: UInt8, Sendable {
        case update
        /// A view that the actor does not hear of. It has no version.
        case view
        /// A view that the actor hears of.
        case notifiedView
    }

    /// The size of the two words before the payload. The first word has the payload's size in bits 0 to 31, the sender in
    /// bits 32 to 47 and the kind in bits 48 to 55. The second word is the time.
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
