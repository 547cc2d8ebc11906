/// Some of a poller's shards, in the order of their insertion. Inserting a shard twice costs only a lookup.
struct ShardSet: Sequence {
    private var isIn: [Bool] = []
    private var list: [Int] = []

    /// Makes room for the shards below `count`.
    mutating func grow(to count: Int) {
        while isIn.count < count { isIn.append(false) }
    }

    mutating func insert(_ shard: Int) {
        guard shard < isIn.count, !isIn[shard] else { return }
        isIn[shard] = true
        list.append(shard)
    }

    func contains(_ shard: Int) -> Bool { shard < isIn.count && isIn[shard] }

    var isEmpty: Bool { list.isEmpty }

    var count: Int { list.count }

    /// Returns true if the set holds no shard other than `shard`.
    func isEmpty(but shard: Int) -> Bool { list.allSatisfy { $0 == shard } }

    mutating func removeAll() {
        while let shard = list.popLast() { isIn[shard] = false }
    }

    /// Removes the shards for which `isKept` returns false.
    mutating func keep(_ isKept: (Int) -> Bool) {
        list.removeAll { shard in
            let isKept = isKept(shard)
            isIn[shard] = isKept
            return !isKept
        }
    }

    func makeIterator() -> IndexingIterator<[Int]> { list.makeIterator() }
}
