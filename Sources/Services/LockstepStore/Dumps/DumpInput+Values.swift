import LockstepShards

// Reads values by their types, whatever the version of the dump is.
extension DumpInput {
    mutating func value(ofType number: UInt8, version: Int) throws -> Value {
        let isOfValkey = version >= RDB.valkeyVersion
        switch RDB.ValueType(rawValue: number) {
        case .string: return Value(try string())
        case .list: return ListValue(try strings()).value
        case .listQuicklist2: return try quicklist().value
        case .set: return try Self.set(strings())
        case .setListpack: return try Self.set(Listpack.elements(in: &self))
        case .setIntset: return try Self.set(intset())
        case .zset2:
            return try Self.sortedSet(elements { (try $0.string(), Double(bitPattern: try $0.littleEndian(8))) })
        case .zsetListpack: return try Self.sortedSet(tuples(of: 2).map { ($0[0], $0[1].double ?? .nan) })
        case .hash: return try Self.hash(elements { try ($0.string(), $0.string(), 0) })
        case .hashListpack: return try Self.hash(tuples(of: 2).map { ($0[0], $0[1], 0) })
        case .hash2 where isOfValkey: return try Self.hash(elements { try ($0.string(), $0.string(), $0.signed(8)) })
        case .hashMetadata where !isOfValkey:
            let minExpire = try signed(8)
            return try Self.hash(
                elements { input in
                    let ttl = try input.count()
                    return try (input.string(), input.string(), ttl == 0 ? 0 : minExpire &+ ttl &- 1)
                })
        case .hashListpackEx where !isOfValkey:
            _ = try signed(8)
            return try Self.hash(tuples(of: 3).map { ($0[0], $0[1], try Self.integer($0[2])) })
        case .streamListpacks2: return try stream(form: 2)
        case .streamListpacks3: return try stream(form: 3)
        case .streamListpacks4 where !isOfValkey: return try stream(form: 4)
        case .streamListpacks5 where !isOfValkey: return try stream(form: 5)
        case .zset, .hashZipmap, .listZiplist, .zsetZiplist, .hashZiplist, .listQuicklist, .streamListpacks:
            throw DumpError("That type is of Redis 6 or earlier. Let Redis 7 or Valkey load and save the data first.")
        default: throw DumpError("The store does not have that type. Remove the key at the source.")
        }
    }

    /// Reads a count, and that many elements. No memory is reserved, because the count may be wrong.
    private mutating func elements<Element>(_ read: (inout DumpInput) throws -> Element) throws -> [Element] {
        var all: [Element] = []
        for _ in 0..<(try count()) { all.append(try read(&self)) }
        return all
    }

    private mutating func strings() throws -> [ByteString] { try elements { try $0.string() } }

    private mutating func tuples(of width: Int) throws -> [[ByteString]] {
        let all = try Listpack.elements(in: &self)
        guard all.count.isMultiple(of: width) else { throw DumpError.damaged("listpack") }
        return stride(from: 0, to: all.count, by: width).map { Array(all[$0..<$0 + width]) }
    }

    private static func integer(_ string: ByteString?) throws -> Int {
        guard let number = string?.integer else { throw DumpError.damaged("number") }
        return number
    }

    private mutating func quicklist() throws -> ListValue {
        let containerPlain = 1
        var list = ListValue()
        for _ in 0..<(try count()) {
            for element in try count() == containerPlain ? [string()] : Listpack.elements(in: &self) {
                list.push(element, atHead: false)
            }
        }
        return list
    }

    private mutating func intset() throws -> [ByteString] {
        let bytes = try string().bytes
        var input = DumpInput(bytes)
        let width = Int(try input.littleEndian(4))
        let count = Int(try input.littleEndian(4))
        guard [2, 4, 8].contains(width), input.position + width * count == bytes.count else {
            throw DumpError.damaged("intset")
        }
        try charge(count * Self.elementBytes)
        return try (0..<count).map { _ in ByteString(try input.signed(width)) }
    }

    private static func set(_ members: [ByteString]) throws -> Value {
        let set = SetValue(members)
        guard set.count == members.count else { throw DumpError.damaged("set") }
        return set.value
    }

    private static func sortedSet(_ elements: [(member: ByteString, score: Double)]) throws -> Value {
        let set = SortedSet(elements.lazy.filter { !$0.score.isNaN }.map { .init(score: $0.score, member: $0.member) })
        guard set.count == elements.count else { throw DumpError.damaged("sorted set") }
        return set.value
    }

    /// - Parameter fields: The fields, of which those with a positive deadline expire.
    private static func hash(_ fields: [(name: ByteString, value: ByteString, deadline: Int)]) throws -> Value {
        var hash = HashValue()
        for (name, value, deadline) in fields {
            guard hash.set(name, to: value) else { throw DumpError.damaged("hash") }
            if deadline > 0 { hash.setDeadline(deadline, of: name) }
        }
        return hash.value
    }

    // MARK: - Streams

    private mutating func id() throws -> StreamID { try StreamID(time: number(), sequence: number()) }
    private mutating func rawID() throws -> StreamID { try StreamID(time: bigEndian(8), sequence: bigEndian(8)) }

    /// Reads a stream. Form 3 adds the active times, form 4 the producers of `IDMP`, and form 5 the entries of `XNACK`.
    private mutating func stream(form: Int) throws -> Value {
        var stream = Stream()
        for _ in 0..<(try count()) { try readNode(into: &stream) }
        let length = try count()
        stream.lastID = try id()
        // The first identifier follows from the entries.
        _ = try id()
        stream.greatestDeletedID = try id()
        stream.addedCount = try count()
        for _ in 0..<(try count()) {
            let name = try string()
            stream.groups[name] = try group(form: form)
        }
        if form >= 4 { try readProducers(into: &stream) }
        guard length == stream.entries.count, stream.inconsistency == nil else { throw DumpError.damaged("stream") }
        return stream.value
    }

    private mutating func readNode(into stream: inout Stream) throws {
        var key = DumpInput(try string().bytes)
        let master = try key.rawID()
        var rest = try Listpack.elements(in: &self)[...]
        func next() throws -> Int { try Self.integer(rest.popFirst()) }
        func take(_ count: Int, times: Int = 1) throws -> [ByteString] {
            guard (0...rest.count / times).contains(count) else { throw DumpError.damaged("stream") }
            defer { rest.removeFirst(count * times) }
            return Array(rest.prefix(count * times))
        }
        // The master entry has the numbers of valid and of deleted entries, the fields, and a zero.
        _ = try take(2)
        let masterFields = try take(next())
        _ = try next()
        while !rest.isEmpty {
            let flags = try next()
            let id = try StreamID(
                time: master.time &+ UInt64(truncatingIfNeeded: next()),
                sequence: master.sequence &+ UInt64(truncatingIfNeeded: next()))
            let fields =
                try flags & RDB.itemSameFields == 0
                ? take(next(), times: 2) : zip(masterFields, take(masterFields.count)).flatMap { [$0, $1] }
            // The entry ends with the number of its elements.
            _ = try next()
            try charge(fields.reduce(0) { $0 + $1.count })
            if flags & RDB.itemDeleted == 0 {
                guard stream.entries[id] == nil else { throw DumpError.damaged("stream") }
                stream.entries.push((id, fields), atHead: false)
            }
        }
    }

    private mutating func group(form: Int) throws -> ConsumerGroup {
        let lastID = try id()
        var group = ConsumerGroup(
            lastID: lastID, readCount: Int(exactly: try number()).map { min($0, Interpreter.statedCountMax) })
        for _ in 0..<(try count()) {
            let id = try rawID()
            group.pending[id] = try .init(consumer: "", time: max(0, signed(8)), deliveries: count())
        }
        func own(_ ids: [StreamID], by name: ByteString) throws {
            for id in ids {
                guard let pending = group.pending[id] else { throw DumpError.damaged("consumer group") }
                group.pending[id] = .init(consumer: name, time: pending.time, deliveries: pending.deliveries)
                group.consumers[name, default: .init(seenTime: 0)].pending[id] = true
            }
        }
        for _ in 0..<(try count()) {
            let name = try string()
            let seenTime = max(0, try signed(8))
            let activeTime = form >= 3 ? try signed(8) : seenTime
            group.consumers[name] = .init(seenTime: seenTime, activeTime: activeTime < 0 ? nil : activeTime)
            try own(elements { try $0.rawID() }, by: name)
        }
        // Redis too reports the empty name for an entry that its consumer has given back.
        if form >= 5 { try own(elements { try $0.rawID() }, by: "") }
        return group
    }

    private mutating func readProducers(into stream: inout Stream) throws {
        // The store has no use for the two limits before the producers, nor for the two counters after them.
        _ = try (number(), number())
        for _ in 0..<(try count()) {
            let producer = try string()
            stream.receipts[producer] = try elements { try Stream.Receipt(token: $0.string(), id: $0.id()) }
        }
        _ = try (number(), number())
    }
}
