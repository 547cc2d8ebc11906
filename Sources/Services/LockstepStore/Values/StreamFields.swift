import LockstepShards

/// The fields and values of an entry of a stream, in turn. They have the encoding of an array, and mostly take one allocation.
enum StreamFields: Sendable {
    case packed(PackedStrings)
    indirect case array([ByteString])

    init(_ strings: [ByteString]) {
        self = PackedStrings.empty.replacing(0..<0, by: strings).map(Self.packed) ?? .array(strings)
    }

    var strings: [ByteString] {
        switch self {
        case .packed(let packed): (0..<packed.count).map { packed[$0] }
        case .array(let strings): strings
        }
    }

    var byteCount: Int {
        if case .packed(let packed) = self { packed.byteCount } else { strings.reduce(0) { $0 + 2 + $1.count } }
    }
}

extension StreamFields: Codable, WireCodable {
    init(wire reader: inout WireReader) throws { self.init(try reader.read()) }

    func write(to writer: inout WireWriter) throws { try writer.write(strings) }

    init(from decoder: any Decoder) throws { self.init(try decoder.singleValueContainer().decode([ByteString].self)) }

    func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(strings)
    }
}
