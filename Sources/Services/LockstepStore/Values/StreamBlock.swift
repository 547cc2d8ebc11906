/// Consecutive entries of a stream in one allocation.
///
/// A record has the distance of its time from ``baseTime``, its sequence number, the size of the rest, and then strings after their lengths.
/// The lowest bit of that size is set if the entry has the block's ``names``. The record then has only the values.
struct StreamBlock: Sendable {
    /// The limits of a block with several entries. A block is searched from its start, and copied at each change.
    static let countMax = 64
    static let bytesMax = 2048

    struct Record {
        let id: StreamID
        let hasSharedNames: Bool
        let start: Int
        let strings: Range<Int>
    }

    private(set) var bytes: [UInt8] = []
    private var baseTime: UInt64 = 0
    private var names: [ByteString] = []

    var records: some Sequence<Record> {
        sequence(state: 0) { [bytes, baseTime] offset in
            guard offset < bytes.count else { return nil }
            let start = offset
            // The lowest bit is the sign, because a snapshot adds the entries in any order.
            let distance = bytes.varint(at: &offset)
            let id = StreamID(
                time: baseTime &+ (distance >> 1 ^ (0 &- distance & 1)), sequence: bytes.varint(at: &offset))
            let size = Int(bytes.varint(at: &offset))
            offset += size / 2
            return Record(id: id, hasSharedNames: size % 2 == 1, start: start, strings: offset - size / 2..<offset)
        }
    }

    func fields(of record: Record) -> StreamFields {
        var fields = StreamFields()
        fields.reserveCapacity(2 * names.count)
        var offset = record.strings.lowerBound
        while offset < record.strings.upperBound {
            if record.hasSharedNames { fields.append(names[fields.count / 2]) }
            let length = Int(bytes.varint(at: &offset))
            fields.append(bytes[offset..<offset + length].withUnsafeBytes(ByteString.init(copying:)))
            offset += length
        }
        return fields
    }

    /// Adds an entry whose identifier the block does not have.
    mutating func insert(_ fields: StreamFields, for id: StreamID) {
        let hasNames = fields.count == 2 * names.count && names.indices.allSatisfy { names[$0] == fields[2 * $0] }
        if bytes.isEmpty { baseTime = id.time }
        if bytes.isEmpty, !hasNames { names = fields[...].pairs.map(\.0) }
        let sharesNames = hasNames || bytes.isEmpty && fields.count.isMultiple(of: 2)
        var strings: [UInt8] = []
        strings.reserveCapacity(fields.reduce(0) { $0 + $1.count + 4 })
        for (index, string) in fields.enumerated() where !sharesNames || index % 2 == 1 {
            strings.append(varint: UInt64(string.count))
            string.withBytes { strings += $0 }
        }
        let distance = id.time &- baseTime
        var head: [UInt8] = []
        head.append(varint: distance << 1 ^ (0 &- distance >> 63))
        head.append(varint: id.sequence)
        head.append(varint: UInt64(2 * strings.count + (sharesNames ? 1 : 0)))
        let place = records.first { $0.id > id }?.start ?? bytes.count
        join(bytes[..<place], head[...], strings[...], bytes[place...])
    }

    mutating func remove(_ id: StreamID) {
        if let record = records.first(where: { $0.id == id }) {
            join(bytes[..<record.start], bytes[record.strings.upperBound...])
        }
    }

    /// Removes the entries after the first `count`, and returns them.
    mutating func split(after count: Int) -> StreamBlock {
        var later = self
        later.bytes = []
        let moved = Array(records.dropFirst(count))
        for record in moved { later.insert(fields(of: record), for: record.id) }
        join(bytes[..<moved[0].start])
        return later
    }

    /// Replaces the bytes. An array that grew in place would take up to twice its size.
    private mutating func join(_ pieces: ArraySlice<UInt8>...) {
        bytes = []
        bytes.reserveCapacity(pieces.reduce(0) { $0 + $1.count })
        for piece in pieces { bytes += piece }
    }
}
