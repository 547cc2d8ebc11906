/// A collection that can be written piece by piece, so that sender and receiver work at the same time.
///
/// Unlike in the encoding of one value, the members of sets and maps come in any order: these bytes are never compared,
/// and sorting is most of the work.
protocol Pieces {
    /// The collection's approximate size in memory.
    var weight: Int { get }
    var head: PieceHead { get }
    /// Writes the collection's contents, after its head.
    func writePieces(to chunks: inout StateChunkWriter) throws
}

/// A standard collection, which can be written and read piece by piece.
protocol Piecewise: Pieces {
    /// Reads the contents after a head; nil if that is another kind of collection.
    init?(head: PieceHead, pieces: inout StateChunkReader) throws
}

/// The kind and element count of a collection that is sent in pieces.
struct PieceHead: Equatable, Sendable {
    let tag: WireTag
    let count: Int

    func write(to writer: inout WireWriter) { writer.writeHead(tag, count: count) }

    init(tag: WireTag, count: Int) {
        self.tag = tag
        self.count = count
    }

    init(from reader: inout WireReader) throws {
        let start = reader.offset
        let byte = try reader.readByte()
        let count = try reader.readVarint()
        guard let tag = WireTag(rawValue: byte), [.bytes, .array, .set, .map].contains(tag),
            let count = Int(exactly: count)
        else { throw WireError.malformed(offset: start, reason: "the start of a collection is invalid") }
        self.init(tag: tag, count: count)
    }

    /// Returns the count; throws if that many elements of `size` bytes cannot fit in memory.
    func reserved(for size: Int) throws -> Int {
        guard count <= PhysicalMemory.bytes / max(size, 1) else {
            throw WireError.malformed(offset: 0, reason: "\(count) elements do not fit into this host's memory")
        }
        return count
    }
}

extension Array: Pieces, Piecewise where Element: Codable {
    var weight: Int { count * MemoryLayout<Element>.stride }

    var head: PieceHead { PieceHead(tag: Element.self == UInt8.self ? .bytes : .array, count: count) }

    func writePieces(to chunks: inout StateChunkWriter) throws {
        if Element.self == UInt8.self {
            return try unsafeBitCast(self, to: [UInt8].self).withUnsafeBytes { try chunks.write(bytes: $0) }
        }
        let element = WireElementWriter<Element>()
        try chunks.write(each: self, weighing: MemoryLayout<Element>.stride) { try element.write($1, to: &$0) }
    }

    init?(head: PieceHead, pieces: inout StateChunkReader) throws {
        let count = try head.reserved(for: MemoryLayout<Element>.stride)
        switch head.tag {
        case .bytes where Element.self == UInt8.self:
            self = unsafeBitCast(try pieces.readBytes(count), to: Self.self)
        case .array:
            let element = WireElementReader<Element>()
            self = []
            reserveCapacity(count)
            try pieces.read(count) { append(try element.read(from: &$0)) }
        default:
            return nil
        }
    }
}

extension Set: Pieces, Piecewise where Element: Codable {
    var weight: Int { count * MemoryLayout<Element>.stride }

    var head: PieceHead { PieceHead(tag: .set, count: count) }

    func writePieces(to chunks: inout StateChunkWriter) throws {
        let element = WireElementWriter<Element>()
        try chunks.write(each: self, weighing: MemoryLayout<Element>.stride) { try element.write($1, to: &$0) }
    }

    init?(head: PieceHead, pieces: inout StateChunkReader) throws {
        guard head.tag == .set else { return nil }
        let element = WireElementReader<Element>()
        self.init(minimumCapacity: try head.reserved(for: MemoryLayout<Element>.stride))
        try pieces.read(head.count) { reader in
            let start = reader.offset
            guard insert(try element.read(from: &reader)).inserted else { throw WireError.unordered(offset: start) }
        }
    }
}

extension Dictionary: Pieces, Piecewise where Key: Codable, Value: Codable {
    private static var entrySize: Int { MemoryLayout<(Key, Value)>.stride }

    var weight: Int { count * Self.entrySize }

    var head: PieceHead { PieceHead(tag: .map, count: count) }

    func writePieces(to chunks: inout StateChunkWriter) throws {
        let key = WireElementWriter<Key>()
        let value = WireElementWriter<Value>()
        try chunks.write(each: self, weighing: Self.entrySize) { writer, entry in
            try key.write(entry.key, to: &writer)
            try value.write(entry.value, to: &writer)
        }
    }

    init?(head: PieceHead, pieces: inout StateChunkReader) throws {
        guard head.tag == .map else { return nil }
        let key = WireElementReader<Key>()
        let value = WireElementReader<Value>()
        self.init(minimumCapacity: try head.reserved(for: Self.entrySize))
        try pieces.read(head.count) { reader in
            let start = reader.offset
            let key = try key.read(from: &reader)
            guard updateValue(try value.read(from: &reader), forKey: key) == nil else {
                throw WireError.unordered(offset: start)
            }
        }
    }
}

/// The elements of a ``StateCollection``, as they are written in pieces.
struct CollectionPieces: Pieces, Sendable {
    let head: PieceHead
    let elementSize: Int
    let begin: @Sendable () -> StateCollection.ElementWriter

    var weight: Int { head.count * elementSize }

    func writePieces(to chunks: inout StateChunkWriter) throws {
        let writeElement = begin()
        try chunks.write(each: 0..<head.count, weighing: elementSize) { try writeElement($1, &$0) }
    }
}
