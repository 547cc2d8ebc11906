/// Writes a state into chunks, each of which is sent when it is full.
///
/// `docs/internals/state-transfer.md` describes the chunk format.
struct StateChunkWriter: ~Copyable {
    enum Purpose {
        case transfer
        /// The state replaces a part of a log, so it must be certain that the state can be decoded.
        case snapshot
        /// The bytes are only counted, so that long sets and maps need not be sorted. The chunks cannot be read.
        case counting
    }

    private let outgoing: OutgoingState
    /// The approximate size of the whole state, in bytes. A value in one piece counts as soon as its size is known.
    private var weight: Int
    /// The number of bytes of the state written so far.
    private var done = 0
    /// The approximate fraction of the state that has been sent. It never falls.
    private var sent = 0.0
    private var number: UInt64 = 0
    fileprivate let deferred: DeferredCollections
    fileprivate let sortsKeys: Bool
    /// True if the present chunk continues the last unit of the chunk before it.
    private var continuesUnit = false
    /// The writer of the current chunk, used directly where nothing can fail.
    private(set) var writer: WireWriter

    /// Creates the writer of a state of about `weight` bytes.
    init(to outgoing: OutgoingState, weight: Int, for purpose: Purpose = .transfer) throws {
        self.outgoing = outgoing
        deferred = DeferredCollections(checksDecoding: purpose == .snapshot)
        sortsKeys = purpose != .counting
        self.weight = max(weight, 1)
        try outgoing.waitForRoom(for: 0)
        writer = Self.makeWriter(outgoing.slot(0))
    }

    private static func makeWriter(_ slot: UnsafeMutableRawBufferPointer?) -> WireWriter {
        slot.map { WireWriter(lent: $0) } ?? WireWriter()
    }

    /// The number of bytes that still fit into the present chunk.
    var room: Int { outgoing.slots.size - writer.count }

    /// Writes values that belong together as one unit. `body` may be called twice.
    mutating func write(_ body: (inout WireWriter) throws -> Void) throws {
        let before = writer.count
        try writeStreaming(body)
        let added = max(0, writer.count - before)
        weight += added
        done += added
        try sendIfFull()
    }

    /// Writes elements, between any two of which a chunk may end.
    mutating func write<Elements: Sequence>(
        each elements: Elements, weighing size: Int, _ body: (inout WireWriter, Elements.Element) throws -> Void
    ) throws {
        for element in elements {
            try writeStreaming { try body(&$0, element) }
            done += size
            try sendIfFull()
        }
    }

    /// Writes a part of a unit that is too long to be held in memory. ``endUnit()`` must follow the last part.
    mutating func write(partOfUnit bytes: UnsafeRawBufferPointer) throws {
        try sendIfFull(goesOn: true)
        writer.writeRaw(bytes)
    }

    mutating func endUnit() throws { try sendIfFull() }

    /// Writes values, and sends the long collections in them while those are encoded.
    private mutating func writeStreaming(_ body: (inout WireWriter) throws -> Void) throws {
        let start = writer.count
        try body(&writer)
        guard deferred.count > 0 else { return }
        let pieces = try writer.withBytes { [deferred] in try deferred.takePieces(of: .init(rebasing: $0[start...])) }
        writer.truncate(to: start)
        guard let pieces else { return try DeferredCollections.$current.withValue(nil) { try body(&writer) } }
        for piece in pieces {
            switch piece {
            case .bytes(let bytes): try bytes.withUnsafeBytes { try write(partOfUnit: $0) }
            case .collection(let collection):
                try collection.writeHead(to: &writer)
                try collection.forEachOffset(sorted: sortsKeys) { offset in
                    try sendIfFull(goesOn: true)
                    try writeStreaming { try collection.writeElement(at: offset, to: &$0) }
                }
            }
        }
    }

    /// Writes bytes, between any two of which a chunk may end.
    mutating func write(bytes: UnsafeRawBufferPointer) throws {
        var rest = bytes[...]
        while !rest.isEmpty {
            let part = rest.prefix(room)
            writer.writeRaw(UnsafeRawBufferPointer(rebasing: part))
            done += part.count
            rest = rest.dropFirst(part.count)
            if room == 0 { try sendAll(isLast: false) }
        }
    }

    /// Sends the rest.
    consuming func finish() throws { try sendAll(isLast: true) }

    /// An element that does not fit any more moves the chunk's contents to other memory, which costs a copy; so a chunk
    /// is sent a little before it is full.
    private mutating func sendIfFull(goesOn: Bool = false) throws {
        // The reader joins all chunks up to the first that does not go on, so a long unit must end its chunk.
        let endsLongUnit = continuesUnit && !goesOn
        if endsLongUnit || room < outgoing.slots.size / 16 { try sendAll(isLast: false, goesOn: goesOn) }
    }

    private mutating func sendAll(isLast: Bool, goesOn: Bool = false) throws {
        let size = outgoing.slots.size
        let count = writer.count
        let before = sent
        let after = isLast ? 1 : max(sent, min(Double(done) / Double(weight), 1))
        var start = 0
        repeat {
            if start > 0 { try outgoing.waitForRoom(for: number) }
            let end = min(start + size, count)
            try writer.withBytes { bytes in
                try outgoing.send(
                    UnsafeRawBufferPointer(rebasing: bytes[start..<end]), number: number, goesOn: goesOn || end < count,
                    isLast: isLast && end == count,
                    progress: end < count ? before + (after - before) * Double(end) / Double(count) : after
                )
            }
            number += 1
            start = end
        } while start < count
        sent = after
        continuesUnit = goesOn
        guard !isLast else { return }
        try outgoing.waitForRoom(for: number)
        writer = Self.makeWriter(outgoing.slot(number))
    }
}

/// The tag that begins each part of a state.
enum StateItem: UInt8 {
    /// A property: its name and its value.
    case whole
    /// A property whose value may go on in the next chunks: its name, its head, and then its contents.
    case inPieces
    /// Nothing more follows.
    case end
    /// A collection in a delta: its name, its head, and then its ``CollectionChanges``.
    case changes
}

extension CapturedState {
    /// Gives the state to another node, in chunks.
    ///
    /// - Parameter changes: The collections of which a delta has only the changes, by name.
    /// - Throws: ``LockstepError/Code/encodingFailed``, which names the property; ``StateInterruption``.
    func write(
        to outgoing: OutgoingState, changes: [String: CollectionChanges] = [:],
        for purpose: StateChunkWriter.Purpose = .transfer
    ) throws {
        let fields = try orderedFields()
        var chunks = try StateChunkWriter(to: outgoing, weight: weight, for: purpose)
        for field in fields {
            do {
                try DeferredCollections.$current.withValue(chunks.deferred) {
                    try chunks.write(field, changes[field.name])
                }
            } catch let error as StateInterruption {
                throw error
            } catch {
                throw Self.cannotEncode(field, error)
            }
        }
        try chunks.write { $0.writeByte(StateItem.end.rawValue) }
        try chunks.finish()
    }

    /// The state's approximate size in memory.
    var weight: Int { fields.reduce(0) { $0 + ($1.pieces()?.weight ?? 0) } }

    /// Returns true if the encoded state does not fit into one chunk of a size. The ``weight`` alone would miss a few large elements.
    func isLarger(than bytes: Int) -> Bool {
        guard weight <= bytes else { return true }
        let trial = OutgoingState(messages: StateChunk.Slots(count: 1, size: bytes)) { chunk in
            if !chunk.isLast { throw StateInterruption.isNotWanted }
        }
        // The transfer itself reports any other error.
        return (try? write(to: trial, for: .counting)) == nil
    }

    /// Returns the fields in the order written, but with the level first: it says how to read the others.
    private func orderedFields() throws -> [Field] {
        guard Set(fields.map(\.name)).count == fields.count else { throw WireError.ambiguous(type: "\(Self.self)") }
        return fields.filter { $0.name == StateReader.levelName } + fields.filter { $0.name != StateReader.levelName }
    }
}

extension StateChunkWriter {
    /// Begins a property whose value may go on in the next chunks.
    mutating func begin(_ item: StateItem, named name: String, _ head: PieceHead) throws {
        try write { writer in
            writer.writeByte(item.rawValue)
            name.write(to: &writer)
            head.write(to: &writer)
        }
    }

    fileprivate mutating func write(_ field: CapturedState.Field, _ changes: CollectionChanges?) throws {
        let isStandard = field.collection == nil && field.stored == nil
        let wholeMax = isStandard ? min(outgoing.slots.size, StateChunk.Slots.messages.size) : -1
        guard let value = field.pieces(), value.weight > wholeMax else {
            return try write { writer in
                writer.writeByte(StateItem.whole.rawValue)
                field.name.write(to: &writer)
                try field.write(&writer)
            }
        }
        try begin(changes == nil ? .inPieces : .changes, named: field.name, value.head)
        if let changes { try changes.write(to: &self) } else { try value.writePieces(to: &self) }
    }
}
