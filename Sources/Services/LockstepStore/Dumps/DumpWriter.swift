import LockstepShards

/// Writes RDB with only those types that both Redis and Valkey load.
package struct DumpWriter {
    /// The most entries of a stream in one listpack, and the size after which a listpack ends, as in Redis.
    private static let nodeEntriesMax = 100
    private static let nodeBytesMax = 4096

    private var bytes: [UInt8] = []
    private var checksum = CRC64()
    private var database: Int?

    private init() {}

    /// Begins a file.
    package init(libraries: [FunctionLibrary]) {
        bytes += "REDIS00\(RDB.commonVersion)".utf8
        write(libraries)
    }

    /// Adds a key as far as the servers have a common form for it, and returns the commands that add the rest.
    package mutating func add(_ record: KeyRecord) -> [[ByteString]] {
        guard record.value.isPortable else { return record.streamCommands }
        if exchange(&database, with: record.key.database) != record.key.database {
            bytes.append(RDB.Opcode.selectDB.rawValue)
            write(record.key.database)
        }
        if record.deadline != Entry.noDeadline {
            bytes.append(RDB.Opcode.expireTimeMs.rawValue)
            bytes.append(littleEndian: record.deadline)
        }
        bytes.append(Self.type(of: record.value).rawValue)
        write(record.key.name)
        write(record.value, withFieldDeadlines: false)
        return record.fieldDeadlineCommands
    }

    /// Returns the bytes since the last call.
    package mutating func take() -> [UInt8] {
        checksum.add(bytes[...])
        return exchange(&bytes, with: [])
    }

    /// Returns the last bytes of a file.
    package mutating func finish() -> [UInt8] {
        bytes.append(RDB.Opcode.eof.rawValue)
        return takeWithChecksum()
    }

    private mutating func takeWithChecksum() -> [UInt8] {
        var last = take()
        last.append(littleEndian: checksum.value)
        return last
    }

    /// Returns the reply of `DUMP`. A hash with fields that expire gets the type of Valkey 9.
    static func payload(of value: Value) throws(CommandError) -> ByteString {
        guard value.isPortable else {
            throw CommandError(
                "The stream has no dump that all servers read. Use XRANGE, or `lockstep store export appendonly.aof`.")
        }
        let hasDeadlines = HashValue(value)?.firstDeadline != nil
        var writer = DumpWriter()
        writer.bytes.append((hasDeadlines ? .hash2 : type(of: value)).rawValue)
        writer.write(value, withFieldDeadlines: hasDeadlines)
        writer.bytes.append(littleEndian: hasDeadlines ? RDB.valkeyVersion : RDB.commonVersion, size: 2)
        return ByteString(writer.takeWithChecksum())
    }

    /// Returns the reply of `FUNCTION DUMP`.
    package static func payload(of libraries: [FunctionLibrary]) -> ByteString {
        var writer = DumpWriter()
        writer.write(libraries)
        writer.bytes.append(littleEndian: RDB.commonVersion, size: 2)
        return ByteString(writer.takeWithChecksum())
    }

    // MARK: - Values

    private static func type(of value: Value) -> RDB.ValueType {
        switch value.kind {
        case .string: .string
        case .list: .list
        case .set: .set
        case .hash: .hash
        case .sortedSet: .zset2
        case .stream: .streamListpacks3
        }
    }

    private mutating func write(_ libraries: [FunctionLibrary]) {
        for library in libraries {
            bytes.append(RDB.Opcode.function2.rawValue)
            write(library.source)
        }
    }

    private mutating func write(_ number: some FixedWidthInteger) {
        switch UInt64(truncatingIfNeeded: number) {
        case let short where short < 1 << 6: bytes.append(UInt8(short))
        case let short where short < 1 << 14: bytes += [0x40 | UInt8(short >> 8), UInt8(short & 0xFF)]
        case let long:
            bytes.append(0x81)
            bytes.append(littleEndian: long.byteSwapped)
        }
    }

    private mutating func write(_ string: ByteString) {
        write(string.count)
        string.withBytes { bytes += $0 }
    }

    private mutating func write(_ value: Value, withFieldDeadlines: Bool) {
        if value.kind != .string, value.kind != .stream { write(value.count) }
        switch value {
        case .string(let string): write(ByteString(string))
        case .pages(let string): write(StringValue.paged(string).whole)
        case .list(let list): for element in list { write(element) }
        case .set(let set): for member in set.contents.members { write(member) }
        case .hash(let hash):
            for (field, value) in hash.contents.pairs {
                write(field)
                write(value)
                if withFieldDeadlines { bytes.append(littleEndian: hash.contents.deadline(of: field) ?? -1) }
            }
        case .sortedSet(let set):
            for element in set.contents.elements {
                write(element.member)
                bytes.append(littleEndian: element.score.bitPattern)
            }
        case .stream(let stream): write(stream)
        }
    }

    // MARK: - Streams

    private mutating func write(_ id: StreamID) {
        write(id.time)
        write(id.sequence)
    }

    private mutating func write(raw id: StreamID) {
        bytes.append(littleEndian: id.time.byteSwapped)
        bytes.append(littleEndian: id.sequence.byteSwapped)
    }

    private mutating func write(_ stream: Stream) {
        var nodes = DumpWriter()
        var nodeCount = 0
        var node: [StreamEntries.Element] = []
        var size = 0
        for (number, entry) in zip(1..., stream.entries) {
            node.append(entry)
            size = entry.value.reduce(size) { $0 + $1.count }
            guard node.count == Self.nodeEntriesMax || size > Self.nodeBytesMax || number == stream.entries.count else {
                continue
            }
            nodes.write(node: exchange(&node, with: []))
            nodeCount += 1
            size = 0
        }
        write(nodeCount)
        bytes += nodes.bytes
        write(stream.entries.count)
        for id in [stream.lastID, stream.firstID, stream.greatestDeletedID] { write(id) }
        write(stream.addedCount)
        write(stream.groups.count)
        for (name, group) in stream.groups {
            write(name)
            write(group)
        }
    }

    private mutating func write(node entries: [StreamEntries.Element]) {
        let master = entries[0].key
        let masterFields = Array(entries[0].value[...].pairs.map(\.0))
        var pack = Listpack()
        for number in [entries.count, 0, masterFields.count] { pack.append(number) }
        for field in masterFields { pack.append(field) }
        pack.append(0)
        for (id, fields) in entries {
            let isSame = masterFields.elementsEqual(fields[...].pairs.map(\.0))
            let distances = [id.time &- master.time, id.sequence &- master.sequence].map { Int(truncatingIfNeeded: $0) }
            let numbers = isSame ? [RDB.itemSameFields] + distances : [0] + distances + [fields.count / 2]
            let strings = isSame ? fields[...].pairs.map(\.1) : fields
            for number in numbers { pack.append(number) }
            for string in strings { pack.append(string) }
            pack.append(numbers.count + strings.count)
        }
        write(MemoryLayout<StreamID>.size)
        write(raw: master)
        write(pack.string)
    }

    private mutating func write(_ group: ConsumerGroup) {
        write(group.lastID)
        write(group.readCount ?? -1)
        write(group.pending.count)
        for (id, pending) in group.pending {
            write(raw: id)
            bytes.append(littleEndian: pending.time)
            write(pending.deliveries)
        }
        write(group.consumers.count)
        for (name, consumer) in group.consumers {
            write(name)
            bytes.append(littleEndian: consumer.seenTime)
            bytes.append(littleEndian: consumer.activeTime ?? -1)
            write(consumer.pending.count)
            for (id, _) in consumer.pending { write(raw: id) }
        }
    }
}
