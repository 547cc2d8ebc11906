import LockstepShards

/// The fields and values of an entry of a stream, in turn.
typealias StreamFields = [ByteString]

/// The entries of a stream: a counted B+tree whose leaves are packed blocks. It has the digest and the encoding of a `ReplicatedSortedMap`.
struct StreamEntries: ReplicatedMapProtocol {
    typealias Key = StreamID
    typealias Value = StreamFields
    typealias Element = (key: StreamID, value: StreamFields)

    /// A leaf with a block, or an inner node. Nodes are dropped when they are empty, and never merged, because streams shrink at their start.
    private struct Node {
        static let childrenMax = 32

        /// A lower bound of the identifiers. That of a first child is not used.
        var bound = StreamID.min
        var count = 0
        var children: [Node] = []
        var block = StreamBlock()

        func slot(of id: StreamID) -> Int { (1..<children.count).partitionPoint { children[$0].bound > id } - 1 }

        /// Adds a new entry, and returns the later part of this node if the node has become too large.
        mutating func insert(_ fields: StreamFields, for id: StreamID, isLast: Bool) -> Node? {
            count += 1
            var later = Node()
            if children.isEmpty {
                block.insert(fields, for: id)
                guard count > 1, count > StreamBlock.countMax || block.bytes.count > StreamBlock.bytesMax else {
                    return nil
                }
                later.count = isLast ? 1 : count / 2
                later.block = block.split(after: count - later.count)
                later.bound = later.block.records.first { _ in true }?.id ?? id
            } else {
                let slot = slot(of: id)
                if let sibling = children[slot].insert(fields, for: id, isLast: isLast) {
                    children.insert(sibling, at: slot + 1)
                }
                guard children.count > Self.childrenMax else { return nil }
                later.children = Array(children.suffix(children.count / 2))
                later.count = later.children.reduce(0) { $0 + $1.count }
                later.bound = later.children[0].bound
                children = Array(children.dropLast(later.children.count))
            }
            count -= later.count
            return later
        }

        /// Removes an entry, which must exist.
        mutating func remove(_ id: StreamID) {
            count -= 1
            guard !children.isEmpty else { return block.remove(id) }
            let slot = slot(of: id)
            children[slot].remove(id)
            if children[slot].count == 0 { children.remove(at: slot) }
        }

        func fields(of id: StreamID) -> StreamFields? {
            children.isEmpty
                ? block.records.first { $0.id == id }.map(block.fields) : children[slot(of: id)].fields(of: id)
        }

        func rank(of id: StreamID) -> Int {
            guard !children.isEmpty else { return block.records.count { $0.id < id } }
            let slot = slot(of: id)
            return (0..<slot).reduce(children[slot].rank(of: id)) { $0 + children[$1].count }
        }

        func element(at rank: Int) -> Element {
            var rest = rank
            for slot in children.indices {
                if rest < children[slot].count { return children[slot].element(at: rest) }
                rest -= children[slot].count
            }
            guard let record = block.records.dropFirst(rest).first(where: { _ in true }) else {
                preconditionFailure("an index must be in range")
            }
            return (record.id, block.fields(of: record))
        }
    }

    private var root = Node()
    /// The greatest identifier that this value has ever had.
    private var greatestID = StreamID.min
    private(set) var digest: UInt64 = 0

    init() {}

    subscript(id: StreamID) -> StreamFields? {
        get { id > greatestID ? nil : root.fields(of: id) }
        set {
            removeValue(forKey: id)
            guard let newValue else { return }
            greatestID = Swift.max(greatestID, id)
            digest &+= Self.digest(of: newValue, for: id)
            guard let later = root.insert(newValue, for: id, isLast: id == greatestID) else { return }
            root = Node(count: root.count + later.count, children: [root, later])
        }
    }

    @discardableResult
    mutating func removeValue(forKey id: StreamID) -> StreamFields? {
        guard let fields = self[id] else { return nil }
        digest &-= Self.digest(of: fields, for: id)
        root.remove(id)
        if root.children.count == 1 { root = root.children[0] }
        return fields
    }

    private static func digest(of fields: StreamFields, for id: StreamID) -> UInt64 {
        StateHasher.digest(seed: StateHasher.digest { try $0.write(id) }) { try $0.write(fields) }
    }

    var endIndex: ReplicatedIndex { ReplicatedIndex(rank: root.count) }
    subscript(position: ReplicatedIndex) -> Element { root.element(at: position.rank) }

    /// Returns the number of entries before an identifier.
    func rank(of id: StreamID) -> Int { root.rank(of: id) }

    // Only a property of an actor is written as a delta.
    var revision: Void { () }
    func unchangedRuns(since revision: Void) -> [UnchangedRun]? { nil }

    mutating func add(from reader: inout WireReader) throws -> Bool {
        let id = try reader.read(StreamID.self)
        let former = root.count
        self[id] = try reader.read(StreamFields.self)
        return root.count > former
    }
}
