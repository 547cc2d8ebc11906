/// The unit sent on a fabric connection: a head of one little-endian word, then the bytes for the receiver's copy of the sender's region.
/// The head has the number of bytes in its upper 24 bits and their offset in the lower 40.
enum TCPFrame {
    static let headSize = 8
    /// Longer pushes are several frames.
    static let bytesMax = 1 << 23
    /// The limit of bytes per read: they are still in the core's own cache when they are put into the peer region. (Three
    /// members on two cores, 10 KB messages: a fifth more throughput than with reads four times as large.)
    static let readMax = 1 << 16

    private static let offsetBits = 40

    static func head(of range: Range<Int>) -> UInt64 {
        UInt64(range.count) << offsetBits | UInt64(range.lowerBound)
    }

    /// The range that a head announces; nil if no correct peer with a region of that size sends it.
    static func range(_ head: UInt64, within size: Int) -> Range<Int>? {
        let start = Int(head & (1 << offsetBits - 1))
        let count = Int(head >> offsetBits)
        guard count <= bytesMax, (start | count) & 7 == 0, start <= size, count <= size - start else { return nil }
        return start..<start + count
    }
}
