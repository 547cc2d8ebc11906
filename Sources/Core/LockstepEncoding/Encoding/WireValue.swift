// One value, and nothing else, in bytes of its own.

extension WireWriter {
    /// Returns the encoding of one value, as calls and snapshots have it.
    ///
    /// - Throws: The error of the value's `encode(to:)`, or an error for a value that has no unambiguous encoding.
    @inlinable
    public static func bytes(of value: some Encodable) throws -> [UInt8] {
        var writer = WireWriter()
        try writer.write(value)
        return writer.bytes
    }

    /// Encodes a value of Lockstep's own that consists of numbers and strings.
    package static func bytes(ofPlain value: some Encodable) -> [UInt8] {
        // An error is a broken invariant.
        guard let bytes = try? bytes(of: value) else { preconditionFailure("a plain value must have an encoding") }
        return bytes
    }
}

extension WireReader {
    /// Decodes one value from memory that has its encoding and nothing else.
    ///
    /// - Throws: An error if the bytes are no such value, or if bytes are left over.
    public static func value<Value: Decodable>(in bytes: UnsafeRawBufferPointer) throws -> Value {
        var reader = WireReader(bytes)
        let value = try reader.read(Value.self)
        try reader.finish()
        return value
    }

    /// Calls `readNext` until all of the bytes are read.
    package static func readAll(of bytes: [UInt8], _ readNext: (inout WireReader) throws -> Void) throws {
        try bytes.withUnsafeBytes { bytes in
            var reader = WireReader(bytes)
            while reader.left > 0 { try readNext(&reader) }
        }
    }

    /// Decodes the value whose encoding ``WireWriter/bytes(of:)`` has returned.
    ///
    /// - Throws: An error if the bytes are no such value, or if bytes are left over.
    public static func value<Value: Decodable>(in bytes: [UInt8]) throws -> Value {
        try bytes.withUnsafeBytes { try value(in: $0) }
    }
}
