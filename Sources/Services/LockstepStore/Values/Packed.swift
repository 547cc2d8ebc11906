import LockstepShards

/// A container that fits into one allocation while it is small.
protocol PackableContainer: Codable, WireCodable, Sendable {
    /// Nil for a container that has no such form.
    var packed: HeapBytes? { get }
    init(packed: HeapBytes)
}

/// A container as an entry keeps it, in one word. It has the encoding of the container, so replicas need not agree on the form.
enum Packed<Contents: PackableContainer>: Sendable {
    case bytes(HeapBytes)
    indirect case boxed(Contents)

    init(_ contents: Contents) { self = contents.packed.map(Self.bytes) ?? .boxed(contents) }

    var contents: Contents {
        switch self {
        case .bytes(let bytes): Contents(packed: bytes)
        case .boxed(let contents): contents
        }
    }
}

extension Packed: Codable, WireCodable {
    init(wire reader: inout WireReader) throws { self.init(try Contents(wire: &reader)) }
    func write(to writer: inout WireWriter) throws { try contents.write(to: &writer) }
    init(from decoder: any Decoder) throws { self.init(try Contents(from: decoder)) }
    func encode(to encoder: any Encoder) throws { try contents.encode(to: encoder) }
}
