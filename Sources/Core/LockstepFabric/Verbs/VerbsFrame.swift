import CLockstep

/// The unit of a ``VerbsStream``: one RDMA write that vouches for itself, in whatever order its words arrive.
///
/// | word | content |
/// | --- | --- |
/// | 0 | the tag: the frame's position in the stream, XOR the receiver's secret |
/// | 1 | the bytes of the payload, and in the highest bit whether the write wakes the receiver |
/// | 2 | the position up to which the sender has read the opposite stream |
/// | then | the payload |
/// | last but one | the XXH64 of all earlier words |
/// | last | the tag again, so that a device which writes in order costs the reader one checksum |
///
/// The secret keeps a caller's bytes from an earlier lap of the ring from passing as a frame.
struct VerbsFrame {
    static let headBytes = 24
    /// The bytes that a frame takes besides its payload.
    static let overhead = headBytes + 16
    /// The limit of a payload, so that the receiver reads one frame while the next travels.
    static let payloadMax = 1 << 16
    private static let wakingBit: UInt64 = 1 << 63

    let payloadBytes: Int
    let isWaking: Bool
    let acknowledged: UInt64

    var size: Int { Self.overhead + payloadBytes }

    /// Writes the words around a payload that lies in a ring already.
    func seal(at start: Int, of ring: Region, tag: UInt64) {
        let end = start + Self.headBytes + payloadBytes
        ring.store(tag, at: start)
        ring.store(UInt64(payloadBytes) | (isWaking ? Self.wakingBit : 0), at: start + 8)
        ring.store(acknowledged, at: start + 16)
        ring.store(Self.checksum(of: ring.peerRegion.bytes(start..<end)), at: end)
        ring.store(tag, at: end + 8)
    }

    private static func checksum(of bytes: UnsafeRawBufferPointer) -> UInt64 {
        lockstep_xxh64_of_words(bytes.baseAddress, bytes.count / 8)
    }
}

extension VerbsFrame {
    /// Reads the frame that has a tag; nil until all its words have arrived.
    @inline(__always)
    init?(at start: Int, of ring: PeerRegion, tag: UInt64) {
        guard ring.loadAcquiring(start) == tag else { return nil }
        let description = ring.loadAcquiring(start + 8)
        payloadBytes = Int(description & ~Self.wakingBit)
        isWaking = description & Self.wakingBit != 0
        acknowledged = ring.loadAcquiring(start + 16)
        guard payloadBytes % 8 == 0, payloadBytes <= ring.size - start - Self.overhead else { return nil }
        let end = start + Self.headBytes + payloadBytes
        guard ring.loadAcquiring(end + 8) == tag,
            ring.loadAcquiring(end) == Self.checksum(of: ring.bytes(start..<end)),
            // The checksum vouches for the words that are there now, which may have arrived after the first look.
            ring.loadAcquiring(start + 8) == description, ring.loadAcquiring(start + 16) == acknowledged
        else { return nil }
    }
}
