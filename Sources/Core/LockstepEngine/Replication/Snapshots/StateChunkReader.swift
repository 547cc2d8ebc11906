@_spi(Services) import LockstepEncoding

/// Reads a state from chunks, and waits for chunks that have not arrived.
struct StateChunkReader {
    private let incoming: IncomingState
    /// The present chunk, and how much of it has been read.
    private var part: IncomingState.Part?
    private var offset = 0

    init(_ incoming: IncomingState) { self.incoming = incoming }

    /// Reads a unit, which is joined first if it continues in the next chunks.
    mutating func read<Value>(_ body: (inout WireReader) throws -> Value) throws -> Value {
        if try presentPart().goesOn { try extendPart(upTo: .max) }
        return try readPresentPart(body)
    }

    /// Reads the beginning of a unit, and joins no more chunks than that needs. `body` is called again if its bytes have ended too early.
    mutating func readBeginning<Value>(_ body: (inout WireReader) throws -> Value) throws -> Value {
        while case let part = try presentPart(), part.goesOn {
            do {
                return try readPresentPart(body)
            } catch WireError.truncated {
                try extendPart(upTo: 2 * (part.count - offset))
            }
        }
        return try readPresentPart(body)
    }

    /// Lends the encoding of the next value in pieces, so that a long collection is never in memory as a whole.
    mutating func passValue(to body: (UnsafeRawBufferPointer) throws -> Void) throws {
        var valuesLeft = 1
        while valuesLeft > 0 {
            valuesLeft -= 1
            try readBeginning { reader in
                let start = reader.offset
                do {
                    try reader.skip()
                } catch WireError.truncated
                    where [.array, .set, .map].contains(WireTag(rawValue: reader.buffer[start]))
                {
                    reader.offset = start
                    let head = try PieceHead(from: &reader)
                    valuesLeft += try head.reserved(for: 1) * (head.tag == .map ? 2 : 1)
                }
                try body(UnsafeRawBufferPointer(rebasing: reader.buffer[start..<reader.offset]))
            }
        }
    }

    /// Goes on only if `body` does not throw.
    private mutating func readPresentPart<Value>(_ body: (inout WireReader) throws -> Value) throws -> Value {
        try presentPart().withReader { reader in
            reader.offset = offset
            let value = try body(&reader)
            offset = reader.offset
            return value
        }
    }

    private mutating func extendPart(upTo bytesMax: Int) throws {
        part = try incoming.extend(presentPart(), from: offset, upTo: bytesMax)
        offset = 0
    }

    /// Reads `count` elements, between any two of which a chunk may end.
    mutating func read(_ count: Int, _ body: (inout WireReader) throws -> Void) throws {
        var rest = count
        while rest > 0 {
            try read { reader in
                repeat {
                    try body(&reader)
                    rest -= 1
                } while rest > 0 && reader.left > 0
            }
        }
    }

    /// Reads `count` bytes, between any two of which a chunk may end.
    mutating func readBytes(_ count: Int) throws -> [UInt8] {
        try [UInt8](unsafeUninitializedCapacity: count) { memory, filled in
            let memory = UnsafeMutableRawBufferPointer(memory)
            LargeMemory.prepare(memory)
            while filled < count {
                try readPresentPart { reader in
                    let bytes = try reader.readRaw(min(count - filled, reader.left))
                    UnsafeMutableRawBufferPointer(rebasing: memory[filled...]).copyMemory(from: bytes)
                    filled += bytes.count
                }
            }
        }
    }

    /// Reads a value, and returns its stand-alone encoding.
    ///
    /// - Parameter head: The head of a value that comes in pieces; otherwise nil.
    mutating func readEncoded(_ head: PieceHead?) throws -> [UInt8] {
        var writer = WireWriter()
        guard let head else {
            try read { try writer.writeValue(from: &$0) }
            return writer.bytes
        }
        switch head.tag {
        case .set, .map:
            var sorter = WireSorter(writer)
            try read(head.count) { reader in
                try sorter.add(
                    key: { try $0.writeValue(from: &reader) },
                    value: { if head.tag == .map { try $0.writeValue(from: &reader) } }
                )
            }
            try sorter.append(to: &writer, as: head.tag, type: SavedState.self)
        case .bytes:
            head.write(to: &writer)
            try readBytes(try head.reserved(for: 1)).withUnsafeBytes { writer.writeRaw($0) }
        default:
            head.write(to: &writer)
            try read(head.count) { try writer.writeValue(from: &$0) }
        }
        return writer.bytes
    }

    /// Returns the chunk with the next unread bytes.
    private mutating func presentPart() throws -> IncomingState.Part {
        if let part, offset < part.count { return part }
        if part?.isLast == true { throw WireError.malformed(offset: offset, reason: "the state ends too early") }
        let former = part
        part = nil
        let next = try incoming.next(after: former)
        part = next
        offset = 0
        return try presentPart()
    }

    /// Ends the reading.
    func finish() { incoming.finish() }
}

extension WireWriter {
    /// Copies a value as it is.
    mutating func writeValue(from reader: inout WireReader) throws {
        writeRaw(try reader.readEncodedValue())
    }
}

extension WireReader {
    /// Returns the bytes of the next value, without copying them.
    mutating func readEncodedValue() throws -> UnsafeRawBufferPointer {
        let start = offset
        try skip()
        return UnsafeRawBufferPointer(rebasing: buffer[start..<offset])
    }
}
