/// The long messages of which some parts have been delivered. In a replica this is replicated state.
struct PartialMessages {
    /// The name of the property in a snapshot.
    static let name = "lockstep.parts"

    fileprivate struct Message: Sendable {
        /// The incarnation of the member that sends the parts.
        let sender: UInt64
        /// A snapshot shares this memory while further parts are appended: it reads only the bytes that it has captured.
        var room = WireRoom()
    }

    private var messages: [UInt64: Message] = [:]

    init() {}

    /// The bytes of the parts that have been delivered.
    var byteCount: Int { messages.values.reduce(0) { $0 + $1.room.count } }

    /// Adds a part. Returns the whole message after its last part, unless an earlier part is missing.
    mutating func add(_ part: MessagePart, from sender: UInt64) -> WireRoom? {
        var message = messages.removeValue(forKey: part.id) ?? Message(sender: sender)
        guard part.offset <= message.room.count, let start = part.bytes.baseAddress, part.size > 0 else { return nil }
        // A part that was received and not delivered comes again in the next view.
        message.room.count = part.offset
        message.room.reserve(part.size - part.offset)
        message.room.store(from: start, count: part.bytes.count)
        if part.isLast { return message.room }
        messages[part.id] = message
        return nil
    }

    /// Drops the messages of senders that have no replica any more.
    mutating func keep(from replicas: [ClusterView.Member]) {
        guard !messages.isEmpty else { return }
        messages = messages.filter { _, message in replicas.contains { $0.incarnation == message.sender } }
    }

    // MARK: - As state of the replica

    func hash(into hasher: inout StateHasher) {
        if !messages.isEmpty { hasher.combine(messages.mapValues(\.room.count), named: Self.name) }
    }

    func write(to writer: inout StateWriter) { if !messages.isEmpty { writer.write(messages, named: Self.name) } }

    /// Reads the value of the property ``name``.
    init(encoded bytes: [UInt8]) throws { messages = try WireReader.value(in: bytes) }

    init(from reader: StateReader) throws { messages = try reader.read(Self.name, or: [:]) }
}

extension PartialMessages.Message: Codable {
    func encode(to encoder: any Encoder) throws {
        var container = encoder.unkeyedContainer()
        try container.encode(sender)
        try container.encode(Array(room.filled))
    }

    init(from decoder: any Decoder) throws {
        var container = try decoder.unkeyedContainer()
        sender = try container.decode(UInt64.self)
        var writer = WireWriter()
        try container.decode([UInt8].self).withUnsafeBytes { writer.writeRaw($0) }
        room = writer.room
    }
}
