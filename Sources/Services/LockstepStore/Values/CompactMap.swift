import LockstepShards

/// A value that has a short form as a string.
protocol Packable: Codable, Sendable {
    /// Nil for a value that has no such form.
    var packed: ByteString? { get }
    init(packed: ByteString)
}

/// A map that is one allocation while it is small, and a `ReplicatedMap` from then on.
///
/// Both forms have the same order, the same digest and the same encoding. So replicas need not agree on the form.
struct CompactMap<Value: Packable>: ReplicatedMapProtocol {
    typealias Key = ByteString
    typealias Element = (key: ByteString, value: Value)

    /// The most entries of the packed form, which is searched from its start.
    static var packedCountMax: Int { 64 }

    private enum Form {
        /// Keys and values in turn.
        case packed(PackedStrings, digest: UInt64)
        indirect case tree(ReplicatedMap<ByteString, Value>)
    }

    private var form = Form.packed(.empty, digest: 0)

    init() {}

    /// The size of the packed form; nil for a tree.
    var packedBytes: Int? { if case .packed(let strings, _) = form { strings.wideByteCount } else { nil } }

    var unpacked: ReplicatedMap<ByteString, Value> {
        if case .tree(let tree) = form { tree } else { ReplicatedMap(self) }
    }

    /// Creates the packed form from keys and values in turn, which must be in the order of the map.
    init(_ strings: PackedStrings, digest: UInt64) { form = .packed(strings, digest: digest) }

    /// Returns the packed form with the digest and the other state of its container in the trailer; nil for a tree.
    func packed(with state: ByteString?) -> HeapBytes? {
        guard case .packed(let strings, let digest) = form, let state else { return nil }
        return strings.adding(trailer: digest, state)
    }

    /// Reverses ``packed(with:)`` without a copy.
    static func unpack(_ bytes: HeapBytes) -> (map: CompactMap, state: ByteString) {
        let strings = PackedStrings(storage: bytes)
        let (digest, state) = strings.trailer
        return (CompactMap(strings, digest: digest), state)
    }

    // MARK: - One key

    subscript(key: ByteString) -> Value? {
        get {
            switch form {
            case .packed(let strings, _): strings.firstIndex(of: key, step: 2).map { Value(packed: strings[$0 + 1]) }
            case .tree(let tree): tree[key]
            }
        }
        set { change(key) { _ in newValue } }
    }

    @discardableResult
    mutating func removeValue(forKey key: ByteString) -> Value? { self[key] == nil ? nil : change(key) { _ in nil } }

    /// Replaces the value of a key by a function of that value, and returns the former value.
    @discardableResult
    mutating func change(_ key: ByteString, to next: (Value?) -> Value?) -> Value? {
        if case .packed(let strings, let digest) = form, let former = change(key, in: strings, digest, to: next) {
            return former
        }
        var tree = unpacked
        // A second reference would make the change copy nodes.
        form = .packed(.empty, digest: 0)
        defer { form = .tree(tree) }
        func replace(_ value: inout Value?) -> Value? { exchange(&value, with: next(value)) }
        return replace(&tree[key])
    }

    /// Returns nil, and changes nothing, if the result cannot be packed.
    private mutating func change(
        _ key: ByteString, in strings: PackedStrings, _ digest: UInt64, to next: (Value?) -> Value?
    ) -> Value?? {
        let hash = Self.hash(of: key)
        let found = strings.firstIndex(of: key, step: 2)
        let former = found.map { Value(packed: strings[$0 + 1]) }
        let new = next(former)
        let start = found ?? 2 * (0..<count).partitionPoint { Self.hash(of: strings[2 * $0]) >= hash }
        // Only the tree knows the order of keys with equal hashes.
        let collides = found == nil && start < strings.count && Self.hash(of: strings[start]) == hash
        let pair = new?.packed.map { [key, $0] }
        guard !collides, found != nil || count < Self.packedCountMax, pair != nil || new == nil,
            let changed = strings.replacing(start..<start + (found == nil ? 0 : 2), by: pair ?? [])
        else { return nil }
        func term(_ value: Value?) -> UInt64 { value.map { Self.hash(of: $0, seed: hash) } ?? 0 }
        form = .packed(changed, digest: digest &- term(former) &+ term(new))
        return .some(former)
    }

    private static func hash(of value: some Encodable, seed: UInt64 = 0) -> UInt64 {
        StateHasher.digest(seed: seed) { try $0.write(value) }
    }

    /// Returns the rank of a key in the packed form; nil for an absent key, and for a tree.
    func packedRank(of key: ByteString) -> Int? {
        if case .packed(let strings, _) = form { strings.firstIndex(of: key, step: 2).map { $0 / 2 } } else { nil }
    }

    // MARK: - All entries

    var endIndex: ReplicatedIndex {
        switch form {
        case .packed(let strings, _): ReplicatedIndex(rank: strings.count / 2)
        case .tree(let tree): tree.endIndex
        }
    }

    subscript(position: ReplicatedIndex) -> Element {
        switch form {
        case .packed(let strings, _): (strings[2 * position.rank], Value(packed: strings[2 * position.rank + 1]))
        case .tree(let tree): tree[position]
        }
    }

    struct Iterator: IteratorProtocol {
        fileprivate let map: CompactMap
        fileprivate var indices: Range<ReplicatedIndex>
        fileprivate var ofTree: ReplicatedMap<ByteString, Value>.Iterator?

        mutating func next() -> (key: ByteString, value: Value)? {
            ofTree == nil ? indices.popFirst().map { map[$0] } : ofTree?.next()
        }
    }

    func makeIterator() -> Iterator {
        Iterator(map: self, indices: startIndex..<endIndex, ofTree: packedBytes == nil ? unpacked.makeIterator() : nil)
    }

    // MARK: - As replicated state

    var digest: UInt64 {
        switch form {
        case .packed(_, let digest): digest
        case .tree(let tree): tree.digest
        }
    }

    // Only a property of an actor is written as a delta.
    var revision: Void { () }
    func unchangedRuns(since revision: Void) -> [UnchangedRun]? { nil }

    mutating func add(from reader: inout WireReader) throws -> Bool {
        let key = try reader.read(ByteString.self)
        let value = try reader.read(Value.self)
        return change(key) { $0 ?? value } == nil
    }
}

extension Int: Packable {
    /// The low bytes, without the zeros above them.
    var packed: ByteString? {
        ByteString(count: (bitWidth - leadingZeroBitCount + 7) / 8) { bytes in
            for index in bytes.indices { bytes[index] = UInt8(truncatingIfNeeded: self >> (8 * index)) }
        }
    }

    init(packed: ByteString) { self = packed.withBytes { $0.reversed().reduce(0) { $0 << 8 | Int($1) } } }
}

extension Double: Packable {
    /// The high bytes, since the low bytes of most scores are zero.
    var packed: ByteString? { Int(truncatingIfNeeded: bitPattern.byteSwapped).packed }

    init(packed: ByteString) { self.init(bitPattern: UInt64(truncatingIfNeeded: Int(packed: packed)).byteSwapped) }
}
