import LockstepShards

/// A map from fields to strings. Each field may have a deadline.
@Wire
struct HashValue: Codable, Sendable {
    @Wire
    struct Field: Codable, Sendable {
        var value: ByteString
        /// The number of the field's insertion.
        let number: Int

        private enum CodingKeys: String, CodingKey { case value = "v", number = "n" }
    }

    /// The latest deadline of a field, in milliseconds since 1970. A score holds every smaller number exactly.
    static let deadlineMax = (1 << 53) - 1

    private(set) var fields = CompactMap<Field>()
    /// The fields that expire, with their deadlines as scores.
    private var deadlines = SortedSet()
    private var lastNumber = 0

    init() {}

    var count: Int { fields.count }

    subscript(field: ByteString) -> ByteString? { fields[field]?.value }

    subscript(rank rank: Int) -> (field: ByteString, value: ByteString) {
        let (name, field) = fields[ReplicatedIndex(rank: rank)]
        return (name, field.value)
    }

    /// All fields and their values. A small hash has them in the order of insertion.
    var pairs: [(field: ByteString, value: ByteString)] {
        let ordered = count <= smallCount ? fields.sorted { $0.value.number < $1.value.number } : Array(fields)
        return ordered.map { ($0.key, $0.value.value) }
    }

    /// Sets a field, and returns true if the field is new.
    @discardableResult
    mutating func set(_ field: ByteString, to value: ByteString, keepingDeadline: Bool = false) -> Bool {
        let former = count
        fields.change(field) { [lastNumber] in Field(value: value, number: $0?.number ?? lastNumber + 1) }
        if !keepingDeadline { setDeadline(nil, of: field) }
        lastNumber += count - former
        return count > former
    }

    /// Returns true if the hash had the field.
    @discardableResult
    mutating func remove(_ field: ByteString) -> Bool {
        setDeadline(nil, of: field)
        return fields.removeValue(forKey: field) != nil
    }

    // MARK: - Deadlines

    var firstDeadline: Int? { deadlines.isEmpty ? nil : Int(deadlines[rank: 0].score) }

    /// True if each deadline belongs to a field that the hash has.
    var hasOnlyDeadlinesOfFields: Bool { deadlines.scores.keys.allSatisfy { fields[$0] != nil } }

    func deadline(of field: ByteString) -> Int? { deadlines[field].map(Int.init) }

    mutating func setDeadline(_ deadline: Int?, of field: ByteString) {
        if let deadline {
            deadlines.set(field, to: Double(min(deadline, Self.deadlineMax)))
        } else if !deadlines.isEmpty {
            deadlines.remove(field)
        }
    }

    mutating func removeFields(dueBy time: Int) {
        while let first = firstDeadline, first <= time { remove(deadlines[rank: 0].member) }
    }
}

extension HashValue.Field: Packable {
    /// The number in two bytes, and then the value.
    var packed: ByteString? {
        guard let number = UInt16(exactly: number), value.count < PackedStrings.bytesMax else { return nil }
        return ByteString(count: 2 + value.count) { bytes in
            bytes[0] = UInt8(number >> 8)
            bytes[1] = UInt8(truncatingIfNeeded: number)
            value.withBytes { bytes[2...].copyBytes(from: $0) }
        }
    }

    init(packed: ByteString) {
        self.init(value: packed.part(2..<packed.count), number: Int(packed[0]) << 8 | Int(packed[1]))
    }
}

extension HashValue: Container {
    init?(_ value: Value) {
        guard case .hash(let hash) = value else { return nil }
        self = hash.contents
    }

    var value: Value { .hash(Packed(self)) }
    var isEmpty: Bool { fields.isEmpty }
    var digest: UInt64 { fields.digest &+ deadlines.digest }
}

extension HashValue: PackableContainer {
    var packed: HeapBytes? { deadlines.isEmpty ? fields.packed(with: lastNumber.packed) : nil }

    init(packed: HeapBytes) {
        let (map, state) = CompactMap<Field>.unpack(packed)
        fields = map
        lastNumber = Int(packed: state)
    }
}
