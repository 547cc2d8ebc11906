/// The properties of a replica as a snapshot has them, by name. A ``Migration(to:)`` reads and changes them.
public struct SavedState: Sendable {
    private let snapshot: [UInt8]
    /// The byte range of each property's value.
    private let fields: [String: Range<Int>]
    /// The encoded values that replace properties, by name.
    private var written: [String: [UInt8]] = [:]
    /// The names of a shard's keyed maps, which a migration must not write.
    var keyedMaps: Set<String> = []

    /// Makes a state without properties.
    init() {
        snapshot = []
        fields = [:]
    }

    /// Takes a snapshot apart.
    ///
    /// - Throws: ``LockstepError/Code/decodingFailed`` if it is damaged.
    init(_ snapshot: [UInt8]) throws {
        self.snapshot = snapshot
        fields = try Self.undamaged { try snapshot.withUnsafeBytes { try Self.fields(in: $0) } }
    }

    /// Returns the value of a property, or nil if there is no such property.
    ///
    /// - Throws: ``LockstepError/Code/decodingFailed``, which names the property, if it is of another type.
    public func read<Value: Decodable>(_ name: String, as type: Value.Type = Value.self) throws -> Value? {
        try withBytes(of: name) { bytes in
            try Self.decoding(name) { try WireReader.value(in: bytes) }
        }
    }

    /// Returns a collection whose elements `add` reads; nil if there is no such property.
    func read<Value: StateCollection>(_ name: String, adding add: (inout Value, inout WireReader) throws -> Bool) throws
        -> Value?
    {
        try withBytes(of: name) { bytes in
            var reader = WireReader(bytes)
            return try Self.decoding(name) {
                let value = try Value(wire: &reader, adding: add)
                try reader.finish()
                return value
            }
        }
    }

    /// Sets a property, which need not exist yet and may have had another type.
    ///
    /// - Throws: ``LockstepError/Code/unsupported`` for a `KeyedMap` of a shard, or any error from encoding the value.
    public mutating func write(_ value: some Encodable, named name: String) throws {
        guard !keyedMaps.contains(name) else {
            throw LockstepError(
                .unsupported,
                """
                A `@Migration` cannot write the keyed map "\(name)", because it would miss the entries that travel between \
                shards. Give the map a new name, and mark it with `@Migrated(from:at:up:down:)`.
                """)
        }
        var writer = WireWriter()
        try writer.write(value)
        written[name] = writer.bytes
    }

    /// Sets a property to an encoded value.
    mutating func put(_ bytes: [UInt8], named name: String) { written[name] = bytes }

    /// True if there is a property with this name.
    func has(_ name: String) -> Bool { written[name] != nil || fields[name] != nil }

    /// Lends the encoded value of a property, which must not leave `body`; nil if there is no such property.
    func withBytes<Result>(of name: String, _ body: (UnsafeRawBufferPointer) throws -> Result) throws -> Result? {
        if let bytes = written[name] { return try bytes.withUnsafeBytes(body) }
        guard let field = fields[name] else { return nil }
        return try snapshot.withUnsafeBytes { try body(UnsafeRawBufferPointer(rebasing: $0[field])) }
    }

    /// Reads a property, and names it in any decoding error.
    static func decoding<Value>(_ name: String, _ body: () throws -> Value) throws -> Value {
        try reading(orSaying: "The property \"\(name)\" of the snapshot cannot be decoded", body)
    }

    /// Reads the framing around the properties, and reports any error as a damaged snapshot.
    static func undamaged<Value>(_ body: () throws -> Value) throws -> Value {
        try reading(orSaying: "The snapshot is damaged", body)
    }

    private static func reading<Value>(
        orSaying problem: @autoclosure () -> String, _ body: () throws -> Value
    ) throws -> Value {
        do {
            return try body()
        } catch let error as StateInterruption {
            throw error
        } catch {
            throw LockstepError(.decodingFailed, "\(problem()): \(error)", cause: error)
        }
    }

    private static func fields(in buffer: UnsafeRawBufferPointer) throws -> [String: Range<Int>] {
        var reader = WireReader(buffer)
        let head = try reader.readHead()
        guard case .map(let count) = head else { throw reader.unexpected(head, expected: "a map", at: 0) }
        var fields: [String: Range<Int>] = [:]
        try reader.readContents { reader in
            var order = WireOrder()
            for _ in 0..<count {
                let key = reader.offset
                let name = try reader.read(String.self)
                try order.check(key..<reader.offset, in: buffer)
                let value = reader.offset
                try reader.skip()
                // Names with different bytes can be equal all the same, such as the two forms of "é".
                guard fields.updateValue(value..<reader.offset, forKey: name) == nil else {
                    throw WireError.unordered(offset: key)
                }
            }
        }
        try reader.finish()
        return fields
    }
}
