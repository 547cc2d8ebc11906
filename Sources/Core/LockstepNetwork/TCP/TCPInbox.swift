import LockstepFabric
import NIOCore

/// Stores the frames of one connection in the peer region, in order.
struct TCPInbox {
    private let region: Region
    /// Bytes that do not make a word yet, kept separately so that the read buffer can be reused.
    private var rest = ByteBuffer()
    /// The range of the current frame that has not arrived yet.
    private var missing = 0..<0
    /// True once the peer region must not change any more. Frames are then read and dropped.
    var isFenced = false

    /// - Parameter region: The memory behind the peer region.
    init(_ region: Region) { self.region = region }

    /// Takes the next bytes of the stream. Returns false if no correct peer sends these bytes.
    mutating func store(_ bytes: inout ByteBuffer) -> Bool {
        if rest.readableBytes > 0 {
            var end = bytes.readSlice(length: min(8 - rest.readableBytes, bytes.readableBytes)) ?? ByteBuffer()
            rest.writeBuffer(&end)
            guard var word = rest.readSlice(length: 8) else { return true }
            guard storeWords(&word) else { return false }
        }
        guard storeWords(&bytes) else { return false }
        if bytes.readableBytes > 0 {
            rest.clear()
            rest.writeBuffer(&bytes)
        }
        return true
    }

    private mutating func storeWords(_ bytes: inout ByteBuffer) -> Bool {
        while bytes.readableBytes >= TCPFrame.headSize {
            if missing.isEmpty {
                guard let head = bytes.readInteger(endianness: .little, as: UInt64.self),
                    let range = TCPFrame.range(head, within: region.size)
                else { return false }
                missing = range
            } else {
                let count = min(missing.count, bytes.readableBytes & ~7)
                bytes.readWithUnsafeReadableBytes { source in
                    if !isFenced {
                        region.storeWords(UnsafeRawBufferPointer(rebasing: source[..<count]), at: missing.lowerBound)
                    }
                    return count
                }
                missing = missing.dropFirst(count)
            }
        }
        return true
    }
}
