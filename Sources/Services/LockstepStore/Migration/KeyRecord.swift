import LockstepShards

/// A key with its value, or with a part of a large container, on its way into the store or out of it.
@Wire
package struct KeyRecord: Codable, Sendable {
    /// The size after which a part ends, so that no call holds up its shard for long.
    static let partBytes = 128 << 10

    let name: ByteString
    let database: Int
    var value: Value
    let deadline: Int
    /// The number of elements in the earlier parts; nil for a first part.
    var offset: Int?

    // The log repeats these names for every key.
    private enum CodingKeys: String, CodingKey {
        case name = "k", database = "b", value = "v", deadline = "d", offset = "o"
    }

    init(key: Key, value: Value, deadline: Int) {
        name = key.name
        database = key.database
        self.value = value
        self.deadline = deadline
    }

    package var key: Key { Key(name, in: database) }

    /// Returns the part that begins after some elements, its size, and the offset of the next part if there is one.
    func part(from start: Int) -> (record: KeyRecord, bytes: Int, next: Int?) {
        var part = self
        var bytes = DumpInput.elementBytes + name.count
        guard value.kind != .string else { return (part, bytes + value.count, nil) }
        let count = value.count
        var end = start
        /// Returns the next elements; nil if the value can travel as it is.
        func take<Element>(_ element: (Int) -> Element, size: (Element) -> Int) -> [Element]? {
            var elements: [Element] = []
            while end < count, end == start || bytes < Self.partBytes {
                elements.append(element(end))
                bytes += DumpInput.elementBytes + size(elements[end - start])
                end += 1
            }
            return elements.count == count && !value.hasPages ? nil : elements
        }
        if let list = ListValue(value), let elements = take({ list[$0] }, size: \.count) {
            part.value = ListValue(elements).value
        } else if let set = SetValue(value), let members = take({ set[rank: $0] }, size: \.count) {
            part.value = SetValue(members).value
        } else if let set = SortedSet(value), let elements = take({ set[rank: $0] }, size: \.member.count) {
            part.value = SortedSet(elements).value
        } else if let hash = HashValue(value),
            let pairs = take({ hash[rank: $0] }, size: { $0.field.count + $0.value.count })
        {
            var some = HashValue()
            some.add(pairs, of: hash)
            part.value = some.value
        } else if let stream = Stream(value),
            let entries = take(
                { stream.entries[$0] }, size: { $0.value.reduce(0) { $0 + $1.count } })
        {
            var some = stream
            some.entries = Paged(entries)
            // The first part has brought the groups and the producers.
            if start > 0 {
                some.groups.removeAll()
                some.receipts.removeAll()
            }
            part.value = some.value
        }
        part.offset = start > 0 ? start : nil
        return (part, bytes, end < count ? end : nil)
    }

    /// A hash of all that a replica of Redis has in common with its primary. It leaves out the order of insertion, the form of a
    /// HyperLogLog, and the times and counters of consumers.
    package var contentDigest: UInt64 {
        func hash(_ strings: ByteString...) -> UInt64 { StateHasher.digest { try $0.write(strings) } }
        var sum = hash(ByteString(value.kind.rawValue), ByteString(deadline))
        switch value {
        case .string, .pages:
            let string = StringValue(value)?.whole ?? ""
            // Most strings are no HyperLogLog.
            sum &+= hash(string.first == UInt8(ascii: "H") ? (try? HyperLogLog(string))?.string ?? string : string)
        case .list(let list): for (index, element) in list.enumerated() { sum &+= hash(ByteString(index), element) }
        case .set(let set): for (member, _) in set.contents.numbers { sum &+= hash(member) }
        // A listpack has no negative zero.
        case .sortedSet(let set):
            for (member, score) in set.contents.scores { sum &+= hash(member, (score + 0).packed ?? "") }
        case .hash(let packed):
            let fields = packed.contents
            for (name, field) in fields.fields {
                sum &+= hash(name, field.value, ByteString(fields.deadline(of: name) ?? 0))
            }
        case .stream(let stream):
            sum &+= StreamEntries(stream.entries).digest &+ hash(stream.lastID.text)
            for (name, group) in stream.groups {
                sum = group.pending.reduce(sum &+ hash(name, group.lastID.text)) {
                    $0 &+ hash(name, $1.key.text, $1.value.consumer)
                }
            }
        }
        return sum
    }
}

extension Value {
    /// Adds the elements of a later part of the same container.
    mutating func append(_ part: Value) {
        if var list = ListValue(self), let more = ListValue(part) {
            for element in more { list.push(element, atHead: false) }
            self = list.value
        } else if var set = SetValue(self), let more = SetValue(part) {
            for member in more.members { set.insert(member) }
            self = set.value
        } else if var set = SortedSet(self), let more = SortedSet(part) {
            for element in more.elements { set.set(element.member, to: element.score) }
            self = set.value
        } else if var hash = HashValue(self), let more = HashValue(part) {
            hash.add(more.pairs, of: more)
            self = hash.value
        } else if var stream = Stream(self), let more = Stream(part) {
            for entry in more.entries { stream.entries.push(entry, atHead: false) }
            self = stream.value
        }
    }
}

extension HashValue {
    fileprivate mutating func add(_ pairs: [(field: ByteString, value: ByteString)], of other: HashValue) {
        for (field, value) in pairs {
            set(field, to: value)
            setDeadline(other.deadline(of: field), of: field)
        }
    }
}
