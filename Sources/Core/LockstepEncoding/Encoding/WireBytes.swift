// For types that keep bytes in memory of their own, and have the encoding of `[UInt8]`.

extension WireWriter {
    /// Appends bytes in the encoding of `[UInt8]`.
    public mutating func write(bytes: UnsafeRawBufferPointer) throws {
        try write(bytes: bytes) { StableHash.of(bytes) }
    }

    /// The size from which the hash of a state takes bytes by their own hash, instead of copying them.
    @inlinable public static var hashedBytesMin: Int { 4097 }

    /// Appends bytes whose owner keeps their hash.
    ///
    /// - Parameters:
    ///   - bytes: The bytes.
    ///   - hash: Returns `StableHash.of(bytes)`. It is called only for at least ``hashedBytesMin`` bytes.
    public mutating func write(bytes: UnsafeRawBufferPointer, hash: () -> UInt64) throws {
        try spend(bytes: bytes.count)
        writeHead(.bytes, count: bytes.count)
        if isHashing, bytes.count >= Self.hashedBytesMin { writeFixed(hash()) } else { writeRaw(bytes) }
    }
}

extension WireReader {
    /// Reads a value in the encoding of `[UInt8]`, and returns the result of `body` for its bytes.
    ///
    /// The bytes are valid only until `body` returns.
    @inlinable
    public mutating func readBytes<Value>(_ body: (UnsafeRawBufferPointer) -> Value) throws -> Value {
        try readBytesInPlace().map(body) ?? readByteArray().withUnsafeBytes(body)
    }

    /// Returns nil, and reads nothing, unless the next value has the compact form of bytes.
    @usableFromInline
    mutating func readBytesInPlace() throws -> UnsafeRawBufferPointer? {
        guard peekByte() == WireTag.bytes.rawValue else { return nil }
        offset += 1
        return try readRaw(readCount())
    }
}
