/// Reads one layer of a snapshot, and fills the gaps of a delta from the layers below it.
///
/// All layers of a snapshot were written by one process, so they have their collections and elements in the same order. One pass over
/// each layer is enough, and keeps only a chunk of it in memory.
final class StateLayer {
    private var chunks: StateChunkReader
    private let below: StateLayer?
    /// The present property; nil before the first and after the last.
    private var field: StateFields.Field?
    /// The number of elements of the present property that were read.
    private var offset = 0
    /// The number of elements that follow in this layer.
    private var own = 0
    /// The number of elements that follow after those, in the layer below.
    private var unchanged = 0
    private var isRunNext = false
    /// The encoded key or offset of the next unchanged element, until the layer below has reached it.
    private var anchor: [UInt8]?

    init(_ chunks: IncomingState, over below: StateLayer?) {
        self.chunks = StateChunkReader(chunks)
        self.below = below
    }

    /// Writes the whole state, as a snapshot of one layer would have it.
    func merge(into merged: consuming StateChunkWriter) throws {
        while let field = try nextField() {
            guard let head = field.head else {
                let beginning = [StateItem.whole.rawValue] + WireWriter.bytes(ofPlain: field.name)
                try beginning.withUnsafeBytes { try merged.write(partOfUnit: $0) }
                try chunks.passValue { try merged.write(partOfUnit: $0) }
                try merged.endUnit()
                continue
            }
            try merged.begin(.inPieces, named: field.name, head)
            if head.tag == .bytes {
                try chunks.readBytes(head.reserved(for: 1)).withUnsafeBytes { try merged.write(bytes: $0) }
                continue
            }
            if field.isChanges { try below?.seek(field.name) }
            for _ in 0..<head.count {
                try nextElement { try merged.write(partOfUnit: $0) }
                try merged.endUnit()
            }
        }
        try merged.write { $0.writeByte(StateItem.end.rawValue) }
        try merged.finish()
    }

    /// Goes on to a property that is no delta, and returns its encoding; nil if there is no such property.
    func encodedValue(of name: String) throws -> [UInt8]? {
        while let field = try nextField() {
            if field.name == name { return try chunks.readEncoded(field.head) }
            try skipField()
        }
        return nil
    }

    private func nextField() throws -> StateFields.Field? {
        field = try chunks.readBeginning(StateFields.Field.read)
        offset = 0
        unchanged = 0
        isRunNext = false
        anchor = nil
        own = field?.isChanges == true ? 0 : field?.head?.count ?? 0
        return field
    }

    /// Goes on to the first element of a collection.
    private func seek(_ name: String) throws {
        while field?.name != name {
            try skipField()
            guard try nextField() != nil else { throw Self.lacking }
        }
        if field?.isChanges == true { try below?.seek(name) }
    }

    private func skipField() throws {
        guard let field else { return }
        guard let head = field.head else { return try chunks.passValue { _ in } }
        if head.tag == .bytes { return _ = try chunks.readBytes(head.reserved(for: 1)) }
        while offset + unchanged < head.count {
            offset += unchanged
            unchanged = 0
            if own > 0 { try nextElement { _ in } } else { try readPart() }
        }
    }

    /// Lends the bytes of the next element in pieces. In a map or a set, the first piece is the whole key.
    private func nextElement(_ body: (UnsafeRawBufferPointer) throws -> Void) throws {
        guard let head = field?.head, offset < head.count else { throw Self.lacking }
        while own == 0, unchanged == 0 { try readPart() }
        offset += 1
        guard own == 0 else {
            own -= 1
            if head.tag != .array { try chunks.readBeginning { try body($0.readEncodedValue()) } }
            if head.tag != .set { try chunks.passValue(to: body) }
            return
        }
        unchanged -= 1
        guard let below else { throw Self.lacking }
        guard let anchor = anchor.take() else { return try below.nextElement(body) }
        let former: Int? = head.tag == .array ? try WireReader.value(in: anchor) as Int : nil
        var isFound: Bool?
        while isFound != true {
            isFound = former.map { below.offset == $0 }
            try below.nextElement { piece in
                if isFound == nil { isFound = piece.elementsEqual(anchor) }
                if isFound == true { try body(piece) }
            }
        }
    }

    /// Reads the beginning of the next part of ``CollectionChanges``.
    private func readPart() throws {
        defer { isRunNext.toggle() }
        let count = Int(clamping: try chunks.readBeginning { try $0.read(UInt.self) })
        guard isRunNext else { return own = count }
        anchor = try chunks.readBeginning { Array(try $0.readEncodedValue()) }
        unchanged = count
    }

    private static let lacking = WireError.malformed(
        offset: 0, reason: "a delta refers to elements that its base lacks")
}
