/// A property of an actor that is a stored map.
package struct StoredProperty: Sendable {
    package let name: String
    package let map: any StoredCollection
}

/// A map whose entries may be in a ``StateDatabase``.
package protocol StoredCollection: ShapedCollection, Sendable {
    /// A function that writes the key and the value of an entry.
    typealias EntryWriter = (inout WireWriter) throws -> Void

    var databaseType: any StateDatabase.Type { get }

    /// The object in which a database finds and replaces the rows.
    var rowsObject: AnyObject { get }
    /// The number of entries; nil if the map does not count them.
    var knownCount: Int? { get }
    /// The number of entries; nil if the map belongs to a database.
    var countInMemory: Int? { get }

    /// Returns a copy that does not follow the map into a database.
    func captured() -> any StoredCollection

    /// Adds a hash for the audit, which reads no entry.
    func hash(into hasher: inout StateHasher, named name: String)

    /// Visits all entries. Each call of `decode` makes another copy of the entry.
    func forEachEntry(_ body: (_ decode: () throws -> EntryWriter) throws -> Void) throws
}

extension StoredCollection {
    /// Writes all entries in the encoding of a dictionary.
    func write(to writer: inout WireWriter) throws {
        var sorter = WireSorter(writer)
        try forEachEntry { decode in try sorter.add(key: decode()) }
        try sorter.append(to: &writer, as: .map, type: Self.self)
    }

    /// Returns a hash of all entries, for which it reads them.
    func scannedHash() throws -> UInt64 {
        var sum: UInt64 = 0
        try forEachEntry { decode in sum &+= StateHasher.digest(try decode()) }
        return sum
    }
}

/// The entries of a stored map in memory, as they are written in pieces.
struct StoredPieces: Pieces {
    /// The memory that an entry takes at least.
    private static let entryBytes = 128

    let map: any StoredCollection
    let head: PieceHead

    var weight: Int { head.count * Self.entryBytes }

    func writePieces(to chunks: inout StateChunkWriter) throws {
        try map.forEachEntry { decode in
            try chunks.write(each: CollectionOfOne(decode()), weighing: Self.entryBytes) { writer, write in
                try write(&writer)
            }
        }
    }
}
