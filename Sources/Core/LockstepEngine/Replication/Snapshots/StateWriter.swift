/// Collects the state of a replica for a snapshot: the names of its properties and their values.
///
/// The writer takes the values without copying or encoding them. They are encoded later, so a snapshot of a large state
/// delays no call.
@_documentation(visibility: internal)
public struct StateWriter: ~Copyable, Sendable {
    private var fields: [CapturedState.Field] = []
    /// Nil unless the writer only looks for stored maps.
    private var storedProperties: [StoredProperty]?

    /// True if the writer ignores all properties but stored maps.
    package var takesOnlyStoredMaps: Bool { storedProperties != nil }

    /// Returns the stored maps among the properties that `write` adds.
    package static func storedProperties(_ write: (inout StateWriter) -> Void) -> [StoredProperty] {
        var writer = StateWriter()
        writer.storedProperties = []
        write(&writer)
        return writer.storedProperties ?? []
    }

    /// Makes the writer of a state without properties.
    package init() {}

    /// Adds a property.
    public mutating func write<Value: Codable & Sendable>(_ value: Value, named name: String) {
        guard storedProperties == nil else { return }
        fields.append(
            CapturedState.Field(name: name, type: Value.self, collection: nil, write: { try $0.write(value) }) {
                // The type is tested first, because casting the value would unwrap an optional.
                Value.self is any Piecewise.Type ? value as? any Piecewise : nil
            })
    }

    /// Adds a property that is a ``StateCollection``.
    @inlinable
    public mutating func write<Value: StateCollection>(_ value: Value, named name: String) {
        write(value, named: name) { value.makeElementWriter() }
    }

    @usableFromInline
    mutating func write<Value: StateCollection>(
        _ value: Value, named name: String, by begin: @escaping @Sendable () -> Value.ElementWriter
    ) {
        guard storedProperties == nil else { return }
        let pieces = CollectionPieces(
            head: PieceHead(tag: Value.shape.tag, count: value.count), elementSize: MemoryLayout<Value.Element>.stride,
            begin: begin)
        fields.append(
            CapturedState.Field(name: name, type: Value.self, collection: value, write: { try $0.write(value) }) {
                pieces
            })
    }

    /// Adds a property that is a stored map.
    package mutating func write(stored map: some StoredCollection, named name: String) {
        guard storedProperties == nil else {
            storedProperties?.append(StoredProperty(name: name, map: map))
            return
        }
        let map = map.captured()
        fields.append(
            CapturedState.Field(
                name: name, type: type(of: map), collection: nil, stored: map, write: { try map.write(to: &$0) }
            ) {
                map.countInMemory.map { StoredPieces(map: map, head: PieceHead(tag: .map, count: $0)) }
            })
    }

    /// Records the level of the release that writes the snapshot, for levels above 1.
    public mutating func write(level: Int) { write(level, named: StateReader.levelName) }

    /// The snapshot, not encoded yet.
    package consuming func finish() -> CapturedState { CapturedState(fields: fields) }
}

/// The state of a replica as it was at one moment, to be encoded on any thread.
///
/// Equal states have equal bytes, whatever the order in which the properties were written.
package struct CapturedState: Sendable {
    struct Field: Sendable {
        let name: String
        let type: Any.Type
        /// The value, if it is a ``StateCollection``.
        let collection: (any StateCollection)?
        /// The value, if it is a stored map.
        var stored: (any StoredCollection)?
        let write: @Sendable (inout WireWriter) throws -> Void
        /// The value, if it can be written in pieces.
        let pieces: @Sendable () -> (any Pieces)?

        var entryCount: Int? { stored?.knownCount ?? pieces()?.head.count }

        /// The type of `LockstepCollections` that should replace the value, if that is a large standard collection. An update
        /// copies such a collection whole while it is captured.
        var replacement: String? {
            guard collection == nil, stored == nil, let pieces = pieces(), pieces.weight > CapturedState.copiedBytesMax
            else {
                return nil
            }
            return [.map: "ReplicatedMap", .set: "ReplicatedSet"][pieces.head.tag] ?? "ReplicatedArray"
        }
    }

    /// The size of a standard collection that is copied within about a millisecond.
    static let copiedBytesMax = 1 << 20

    let fields: [Field]
    /// Tells a `CopyWatch` when the last copy of this value is released.
    var token: (any AnyObject & Sendable)?

    /// The large standard collections, each as a sentence that names its replacement.
    var largeProperties: [String] {
        fields.compactMap { field in field.replacement.map { "make \"\(field.name)\" a `\($0)` of LockstepCollections" }
        }
    }

    /// The number of elements in the actor's own collections, without those of nested collections.
    var entryCount: Int {
        fields.reduce(0) { $0 + ($1.name.hasPrefix("lockstep.") ? 0 : $1.entryCount ?? 0) }
    }

    /// The state without its large standard collections.
    var withoutLargeProperties: CapturedState { CapturedState(fields: fields.filter { $0.replacement == nil }) }

    /// Returns the state with another value in place of each stored map.
    func replacingStoredMaps(by write: @escaping @Sendable (StoredProperty, inout WireWriter) throws -> Void)
        -> CapturedState
    {
        let replaced = fields.map { field in
            guard let map = field.stored else { return field }
            let property = StoredProperty(name: field.name, map: map)
            return Field(name: field.name, type: field.type, collection: nil, write: { try write(property, &$0) }) {
                nil
            }
        }
        return CapturedState(fields: replaced, token: token)
    }

    /// Encodes the state.
    ///
    /// - Throws: ``LockstepError/Code/encodingFailed``, which names the property, or if two have one name.
    package func encoded() throws -> [UInt8] {
        var writer = WireWriter()
        try write(to: &writer)
        return writer.bytes
    }

    /// Hashes the state: equal states have equal hashes, also in releases of other levels.
    func hash(into hasher: inout StateHasher) {
        for field in fields where field.name != StateReader.levelName {
            if let map = field.stored {
                map.hash(into: &hasher, named: field.name)
            } else {
                hasher.combine(named: field.name, isDigest: field.collection != nil, field.write)
            }
        }
    }

    private func write(to writer: inout WireWriter) throws {
        let sorted = try sortedFields()
        try writer.writeContainer(.map, count: sorted.count) { writer in
            for (key, field) in sorted {
                key.withUnsafeBytes { writer.writeRaw($0) }
                do {
                    try field.write(&writer)
                } catch {
                    throw Self.cannotEncode(field, error)
                }
            }
        }
    }

    static func cannotEncode(_ field: Field, _ error: any Error) -> LockstepError {
        LockstepError(
            .encodingFailed, "The property \"\(field.name)\" cannot be encoded, or not be decoded again: \(error)",
            cause: error)
    }

    /// Returns the fields in the order of their encoded names.
    private func sortedFields() throws -> [(key: [UInt8], field: Field)] {
        let keyed = fields.map { field in
            var writer = WireWriter()
            field.name.write(to: &writer)
            return (key: writer.bytes, field: field)
        }
        let sorted = keyed.sorted { $0.key.lexicographicallyPrecedes($1.key) }
        guard zip(sorted, sorted.dropFirst()).allSatisfy({ $0.key != $1.key }) else {
            throw WireError.ambiguous(type: "\(Self.self)")
        }
        return sorted
    }
}
