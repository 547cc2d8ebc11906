/// Reads the properties of a replica from a snapshot. Code that ``Replicated(level:)`` generates calls it.
///
/// A property that the snapshot lacks keeps its value, and one that the replica lacks is passed over, so that
/// snapshots outlive changes to the actor.
@_documentation(visibility: internal)
public struct StateReader: Sendable {
    /// The name under which a snapshot stores a level above 1.
    static let levelName = "lockstep.level"

    /// The check of the pending work in the state; nil if this build has written the state.
    package var callCheck: CallCheck?
    /// The database for the rows of stored maps; nil in a group in memory.
    package var database: (any StateDatabase)?
    private var source: Source
    /// The level of the release that wrote the snapshot.
    private let level: Int
    /// The names of a shard's keyed maps, which further migrations must not write.
    package var keyedMaps: Set<String> = []

    /// The migrations that the rows of keyed maps on disk have yet to pass, by the names of the migrated maps.
    package private(set) var rowMigrations: [String: RowMigration] = [:]

    /// A function that converts encoded keys and values, which come in turn. It must keep the keys and their order.
    package typealias Convert = @Sendable ([UInt8]) throws -> [UInt8]
    package typealias RowMigration = (storedName: String, steps: [Convert])

    private enum Source: Sendable {
        case saved(SavedState)
        /// A state that is still arriving.
        case stream(StateStream)
    }

    /// Takes a snapshot apart.
    ///
    /// - Throws: ``LockstepError/Code/decodingFailed`` if it is damaged.
    package init(_ bytes: [UInt8]) throws {
        let saved = try SavedState(bytes)
        source = .saved(saved)
        level = try saved.read(Self.levelName) ?? 1
    }

    /// Reads a snapshot from another node, as it arrives.
    init(_ stream: StateStream) throws {
        source = .stream(stream)
        level = try stream.nextName == Self.levelName ? try stream.read(Self.levelName) ?? 1 : 1
    }

    /// Checks that a release of a level can read the snapshot.
    ///
    /// - Throws: ``LockstepError/Code/decodingFailed`` if a newer release wrote it.
    public func check(level: Int) throws {
        let written = self.level
        guard written > level else { return }
        throw LockstepError(
            .decodingFailed,
            """
            The snapshot is of level \(written), and this release reads snapshots up to level \(level). Run a release \
            of level \(written) here.
            """)
    }

    /// Runs a migration if the snapshot is of a lower level.
    ///
    /// - Throws: ``LockstepError/Code/decodingFailed``, which names the migration, if it throws.
    public mutating func migrate(
        to level: Int, _ name: String, _ migration: (inout SavedState) throws -> Void
    ) throws {
        guard self.level < level else { return }
        var saved =
            switch source {
            case .saved(let saved): saved
            case .stream(let stream): try stream.gather()
            }
        saved.keyedMaps = keyedMaps
        defer { source = .saved(saved) }
        try naming(name, to: level) { try migration(&saved) }
    }

    /// Adds the property `name` with the converted value of a former property, if the snapshot is of a lower level and has that property.
    ///
    /// - Throws: ``LockstepError/Code/decodingFailed``, which names both properties, if the former value has another type.
    public mutating func migrate<Old: Decodable, New: Encodable>(
        to level: Int, _ name: String, as type: New.Type = New.self, from formerName: String, up: (Old) -> New
    ) throws {
        try migrate(to: level, name) { state in
            if let old = try state.read(formerName, as: Old.self) { try state.write(up(old), named: name) }
        }
    }

    /// Adds the map `name` with the converted entries of a former map, if the snapshot is of a lower level and has that map.
    ///
    /// The maps stay encoded, and the properties that follow the former map stay in the stream.
    package mutating func migrate(
        to level: Int, _ name: String, fromMap formerName: String, _ convert: @escaping Convert
    ) throws {
        guard self.level < level else { return }
        if try rowMigrations[formerName] != nil || isReferenceToRows(formerName) {
            let earlier = rowMigrations[formerName] ?? (formerName, [])
            rowMigrations[name] = (earlier.storedName, earlier.steps + [convert])
            return
        }
        guard let former = try bytes(of: formerName) else { return }
        let migrated = try naming(name, to: level) {
            let headSize = try former.withUnsafeBytes { bytes in
                var reader = WireReader(bytes)
                let head = try reader.readHead()
                guard case .map = head else { throw reader.unexpected(head, expected: "a map", at: 0) }
                return reader.offset
            }
            return try Array(former[..<headSize]) + convert(Array(former[headSize...]))
        }
        switch source {
        case .saved(var saved):
            saved.put(migrated, named: name)
            source = .saved(saved)
        case .stream(let stream): stream.put(migrated, named: name)
        }
    }

    /// Runs a migration, and names it in any error.
    private func naming<Value>(_ name: String, to level: Int, _ migration: () throws -> Value) throws -> Value {
        do {
            return try migration()
        } catch {
            throw LockstepError(
                .decodingFailed,
                "The migration \"\(name)\" from level \(self.level) to level \(level) failed: \(error)",
                cause: error)
        }
    }

    /// Returns the value of a property, or `current` if the snapshot lacks it.
    ///
    /// - Throws: ``LockstepError/Code/decodingFailed``, which names the property.
    public func read<Value: Codable & Sendable>(_ name: String, or current: Value) throws -> Value {
        try read(name, or: current) { (head, chunks: inout StateChunkReader) -> Value? in
            guard let value = try (Value.self as? any Piecewise.Type)?.init(head: head, pieces: &chunks) else {
                return nil
            }
            return value as? Value
        }
    }

    /// Returns the value of a property that is a ``StateCollection``, or `current` if the snapshot lacks it.
    ///
    /// - Throws: ``LockstepError/Code/decodingFailed``, which names the property.
    @inlinable
    public func read<Value: StateCollection>(_ name: String, or current: Value) throws -> Value {
        // The compiler specializes this closure for the caller's types, which makes it many times faster.
        try read(name, or: current, adding: { try $0.add(from: &$1) })
    }

    @usableFromInline
    func read<Value: StateCollection>(
        _ name: String, or current: Value, adding add: (inout Value, inout WireReader) throws -> Bool
    ) throws -> Value {
        if let value = try kept.read(name, adding: add) { return value }
        return try read(name, or: current) { (head, chunks: inout StateChunkReader) -> Value? in
            guard head.tag == Value.shape.tag else { return nil }
            var value = Value()
            try chunks.read(head.count) { try value.addNew(from: &$0, with: add) }
            return value
        }
    }

    private func read<Value: Decodable & Sendable>(
        _ name: String, or current: Value, inPieces readPieces: StateFields.PieceReader<Value>
    ) throws -> Value {
        let value: Value? =
            switch source {
            case .saved(let saved): try saved.read(name)
            case .stream(let stream): try stream.read(name, inPieces: readPieces)
            }
        return value ?? current
    }

    /// Returns true if the snapshot has a reference to rows on disk in place of a map.
    package func isReferenceToRows(_ name: String) throws -> Bool {
        if case .stream(let stream) = source, !stream.kept.has(name) {
            if try stream.comesInPieces(name) { return false }
            _ = try stream.bytes(of: name)
        }
        return try kept.withBytes(of: name) { bytes in
            var reader = WireReader(bytes)
            if case .bytes = try reader.readHead() { return true } else { return false }
        } == true
    }

    /// The properties that are in memory.
    private var kept: SavedState {
        switch source {
        case .saved(let saved): saved
        case .stream(let stream): stream.kept
        }
    }

    /// Reads a stored map, of which a snapshot has either the entries or a reference. Returns false if the snapshot lacks the property.
    package func readStored(
        _ name: String, entry: (inout WireReader) throws -> Void, reference: ([UInt8]) throws -> Void
    ) throws -> Bool {
        if case .stream(let stream) = source, try stream.readEntries(of: name, entry) { return true }
        guard let bytes = try bytes(of: name) else { return false }
        try SavedState.decoding(name) {
            try bytes.withUnsafeBytes { bytes in
                var reader = WireReader(bytes)
                guard case .map(let count) = try reader.readHead() else {
                    return try reference(WireReader.value(in: bytes))
                }
                for _ in 0..<count { try entry(&reader) }
            }
        }
        return true
    }

    /// Returns the encoded value of a property; nil if the snapshot lacks it.
    private func bytes(of name: String) throws -> [UInt8]? {
        switch source {
        case .saved(let saved): try saved.withBytes(of: name) { Array($0) }
        case .stream(let stream): try stream.bytes(of: name)
        }
    }

    /// Checks a property that cannot be assigned.
    ///
    /// - Throws: ``LockstepError/Code/decodingFailed``, which names the property, if the snapshot has another value.
    public func check<Value: Codable & Sendable>(_ current: Value, named name: String) throws {
        let bytes = try WireWriter.bytes(of: current)
        guard let given = try self.bytes(of: name), given != bytes else { return }
        throw LockstepError(
            .decodingFailed,
            """
            The constant "\(name)" has a different value in the snapshot. Initialize all replicas with the same value.
            """)
    }
}
