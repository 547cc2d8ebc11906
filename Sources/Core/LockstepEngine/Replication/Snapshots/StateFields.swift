/// Takes properties from chunks, one after the other.
struct StateFields {
    private var chunks: StateChunkReader
    /// The properties that have been skipped.
    var kept = SavedState()
    /// The next property, once its name has been read.
    private var next: Field?
    private var hasEnded = false

    struct Field {
        let name: String
        /// Nil if the value does not go on in the next chunk.
        let head: PieceHead?
        /// True if the value consists of ``CollectionChanges``.
        var isChanges = false

        /// Reads the beginning of the next property; nil at the end of the state.
        static func read(from reader: inout WireReader) throws -> Field? {
            let start = reader.offset
            switch StateItem(rawValue: try reader.readByte()) {
            case .whole: return Field(name: try reader.read(), head: nil)
            case .inPieces: return Field(name: try reader.read(), head: try PieceHead(from: &reader))
            case .changes: return Field(name: try reader.read(), head: try PieceHead(from: &reader), isChanges: true)
            case .end: return nil
            case nil: throw WireError.malformed(offset: start, reason: "the start of a part of the state is invalid")
            }
        }
    }

    init(_ chunks: StateChunkReader) { self.chunks = chunks }

    /// Ends the reading.
    func finish() { chunks.finish() }

    /// Returns the next property without consuming it; nil at the end.
    mutating func peek() throws -> Field? {
        guard next == nil, !hasEnded else { return next }
        next = try SavedState.undamaged {
            let field = try chunks.readBeginning(Field.read)
            if field?.isChanges == true { throw WireError.malformed(offset: 0, reason: "a delta has no base") }
            return field
        }
        hasEnded = next == nil
        return next
    }

    /// Goes on to a property; false if it has been passed already, or is not there.
    mutating func find(_ name: String) throws -> Bool {
        if kept.has(name) { return false }
        while let field = try peek(), field.name != name { try keep() }
        return next != nil
    }

    /// Reads the contents of a collection after its head; nil if that is another kind of collection.
    typealias PieceReader<Value> = (PieceHead, inout StateChunkReader) throws -> Value?

    /// Reads the property that comes next.
    mutating func readValue<Value: Decodable>(inPieces readPieces: PieceReader<Value>) throws -> Value {
        try take { field, chunks in
            guard let head = field.head else { return try chunks.read { try $0.read() } }
            if let value = try readPieces(head, &chunks) { return value }
            return try WireReader.value(in: try chunks.readEncoded(head))
        }
    }

    /// Passes the entries of the next property to `body`. Returns false, and reads nothing, unless that is a map in pieces.
    mutating func readEntries(_ body: (inout WireReader) throws -> Void) throws -> Bool {
        guard let head = next?.head, head.tag == .map else { return false }
        try take { _, chunks in try chunks.read(head.count, body) }
        return true
    }

    /// Keeps the property that comes next for later.
    mutating func keep() throws {
        let (name, bytes) = try take { field, chunks in (field.name, try chunks.readEncoded(field.head)) }
        // The result of a migration replaces a property of the same name.
        if !kept.has(name) { kept.put(bytes, named: name) }
    }

    private mutating func take<Value>(_ body: (Field, inout StateChunkReader) throws -> Value) throws -> Value {
        guard let field = next else { preconditionFailure("a property must have come before it is taken") }
        next = nil
        return try SavedState.decoding(field.name) { try body(field, &chunks) }
    }
}
