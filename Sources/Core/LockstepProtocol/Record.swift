import LockstepFabric

/// The format of messages in a ring: two words of header, then the payloads of one or more messages of one length, each
/// at a multiple of 8 bytes, to a multiple of 16.
///
/// **Long** payloads each begin at a cache line, after padding if need be, because accessing words that span two
/// cache lines takes half as long again. Their records go on to where the next such header lies.
///
/// The first word is the round of the first message with the view tag; 0 means that nothing has been written behind
/// the last record yet. The second is the kind, a number and a length. The messages of a record take consecutive
/// rounds. A record never wraps: padding fills the end of the ring.
///
/// Headers lie in the order of the rounds, whatever the order in which the space was claimed: see ``RingWriter``.
package enum Record {
    package static let headerSize = 16
    package static let ringSizeMin = 1024
    package static let ringSizeMax = 1 << 30

    enum Kind: UInt64 {
        /// The payloads follow, as many as the number says.
        case messages = 1
        /// A number of bytes to skip.
        case padding = 2
        /// One payload that was stepped over before. It begins one header's size after the ring offset in the number.
        case late = 3
    }

    /// The longest payload for a ring: any message fits into a ring whose peers have read everything.
    package static func payloadMax(ring size: Int) -> Int { size / 4 - headerSize }

    /// The longest payload of which four records fit into one lap of a ring. With ``payloadMax(ring:)``, a quarter of each lap is padding.
    package static func partMax(ring size: Int) -> Int { size / 4 - 2 * cacheLine }

    /// The longest payload that a claim may have. It is for a ring whose messages are rare, and cannot be sent in parts.
    package static func claimMax(ring size: Int) -> Int { size / 3 - headerSize }

    /// The payload length from which alignment to cache lines wastes little space.
    static let longMin = 1024
    private static let cacheLine = 64

    /// The distance between payloads, in bytes.
    @inline(__always)
    static func stride(payload length: Int) -> Int {
        let unit = length < longMin ? 8 : cacheLine
        return (length &+ unit &- 1) & ~(unit &- 1)
    }

    /// Returns the bytes that a record takes besides its payloads.
    @inline(__always)
    static func overhead(payload length: Int) -> Int { length < longMin ? headerSize : cacheLine }

    /// Returns the size of a record with `count` payloads; 0 if there are none.
    @inline(__always)
    static func size(payload length: Int, count: Int = 1) -> Int {
        count == 0 ? 0 : overhead(payload: length) &+ (stride(payload: length) &* count &+ 15) & ~15
    }

    /// Returns the padding that a record needs before it at a place of a ring, so that it does not wrap, and begins as
    /// it has to.
    @inline(__always)
    static func padding(before length: Int, at place: Int, ring size: Int) -> Int {
        let overhead = overhead(payload: length)
        let gap = (overhead &- headerSize &- place) & (overhead &- 1)
        let rest = size &- place
        return gap &+ Record.size(payload: length) <= rest ? gap : rest &+ overhead &- headerSize
    }

    /// 4 bits of kind, 30 of number, 30 of length.
    static func describe(_ kind: Kind, _ length: Int, number: Int = 0) -> UInt64 {
        kind.rawValue << 60 | UInt64(number) << 30 | UInt64(length)
    }
}

/// A record's header, read and checked.
struct RecordHeader {
    /// The round of the first message.
    let round: UInt64
    let kind: Record.Kind
    /// The offset of the first payload from the start of the ring; for padding, the value does not matter.
    let payload: Int
    let length: Int
    /// The number of messages in the record; 0 for padding.
    let count: Int

    /// Reads the header at a place of a ring; nil if no record of this view and of a round below `sent` is there
    /// yet. Only such a round vouches for the second word: the two words of a later record may arrive in any order.
    @inline(__always)
    init?(
        at place: Int, ring: Range<Int>, of peerRegion: PeerRegion, tag: ViewTag, below sent: UInt64
    ) throws(ProtocolError) {
        let offset = ring.lowerBound &+ place
        let first = peerRegion.loadAcquiring(offset)
        guard let round = Counter.unpack(first, tag), round < sent else { return nil }
        let second = peerRegion.loadAcquiring(offset &+ 8)
        let length = Int(second & (1 << 30 - 1))
        guard let kind = Record.Kind(rawValue: second >> 60) else {
            throw .corruptRecord(offset: offset, word: second)
        }
        // Padding goes on to a header, and headers lie at multiples of their size.
        if kind == .padding && length % Record.headerSize != 0 { throw .corruptRecord(offset: offset, word: second) }
        let number = Int(second >> 30 & (1 << 30 - 1))
        let start = kind == .late ? number : place
        count = kind == .messages ? number : kind == .late ? 1 : 0
        let size = kind == .messages ? Record.stride(payload: length) &* count : length
        guard start &+ Record.headerSize &+ size <= ring.upperBound &- ring.lowerBound,
            UInt64(count) <= sent &- round, kind == .padding || count > 0
        else { throw .corruptRecord(offset: offset, word: second) }
        self.round = round
        self.kind = kind
        self.length = length
        payload = start &+ Record.headerSize
    }

    /// The distance to the next header, in bytes.
    @inline(__always)
    var step: Int {
        switch kind {
        case .messages: Record.size(payload: length, count: count)
        case .padding: Record.headerSize + length
        case .late: Record.headerSize
        }
    }
}

/// The reason why a group cannot continue in this view.
package enum ProtocolError: Error, Hashable, CustomStringConvertible {
    /// A peer's memory holds a word that no correct peer writes.
    case corruptRecord(offset: Int, word: UInt64)
    /// The view has delivered as much as its counters can count.
    case countersExhausted
    /// The other members have begun a later view without this one.
    case leftOut
    /// The members have decided that the view ends at a position that this one has passed or does not have.
    case wrongTrim(UInt64)
    /// A descriptor in a peer's ring names a large message that this member was not given.
    case missingMessage

    package var description: String {
        switch self {
        case .corruptRecord(let offset, let word):
            "A peer's ring holds an impossible record header 0x\(String(word, radix: 16)) at offset \(offset)."
        case .countersExhausted:
            "The counters of this view are used up. Restart the nodes of the cluster to form a new view."
        case .leftOut:
            "The other members have gone on without this one."
        case .wrongTrim(let position):
            "The view ends at position \(position), which this node has passed, or has not received."
        case .missingMessage:
            "A large update has a position in the order, and this node has not received it."
        }
    }
}
