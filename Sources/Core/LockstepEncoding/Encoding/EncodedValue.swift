/// One value of any type, which stays in Lockstep's encoding.
///
/// It is an argument, a result or a change of a ``DynamicActor``, and cannot be part of a `Codable` value.
@_documentation(visibility: internal)
public struct EncodedValue: Sendable, Hashable, Codable, WireCodable {
    /// The encoding of the value.
    public let bytes: [UInt8]

    /// Takes the encoding of one value.
    ///
    /// - Throws: ``WireError`` if the bytes are malformed.
    public init(bytes: [UInt8]) throws { self = try WireReader.value(in: bytes) }

    /// Reads a value, and checks its form.
    public init(wire reader: inout WireReader) throws {
        var end = reader
        try end.skip()
        bytes = Array(try reader.readRaw(end.offset - reader.offset))
    }

    /// Appends the bytes as they are.
    public func write(to writer: inout WireWriter) throws {
        try writer.spend(bytes: bytes.count)
        bytes.withUnsafeBytes { writer.writeRaw($0) }
    }

    /// Always throws, because a decoder does not reveal its bytes.
    public init(from decoder: any Decoder) throws { throw Self.nested }

    /// Always throws, because an encoder takes no bytes.
    public func encode(to encoder: any Encoder) throws { throw Self.nested }

    private static let nested = LockstepError(
        .unsupported, "An `EncodedValue` cannot be part of a `Codable` value. Pass it as a whole argument or result.")
}
