/// A value in a shard's state that the audit does not compare. It has the encoding of the value itself.
///
/// Two releases may encode one entry differently, and a replica may have inherited the bytes of another release.
struct Unhashed<Value: Codable & Sendable>: Codable, WireCodable, Sendable {
    var value: Value

    init(_ value: Value) { self.value = value }

    init(wire reader: inout WireReader) throws { value = try reader.read() }

    init(from decoder: any Decoder) throws { value = try Value(from: decoder) }

    func encode(to encoder: any Encoder) throws { try value.encode(to: encoder) }

    func write(to writer: inout WireWriter) throws {
        // Only the writer of a hash unifies NaNs.
        if writer.isHashing { try writer.write(false) } else { try writer.write(value) }
    }
}
