/// Some of a poller's groups, in the order of their insertion. Inserting a group twice costs only a lookup.
struct GroupIndexSet: Sequence {
    private var isIn: [Bool] = []
    private var list: [Int] = []

    /// Makes room for the groups below `count`.
    mutating func grow(to count: Int) {
        while isIn.count < count { isIn.append(false) }
    }

    mutating func insert(_ groupIndex: Int) {
        guard groupIndex < isIn.count, !isIn[groupIndex] else { return }
        isIn[groupIndex] = true
        list.append(groupIndex)
    }

    func contains(_ groupIndex: Int) -> Bool { groupIndex < isIn.count && isIn[groupIndex] }

    var isEmpty: Bool { list.isEmpty }

    var count: Int { list.count }

    /// Returns true if the set holds no group other than `groupIndex`.
    func isEmpty(but groupIndex: Int) -> Bool { list.allSatisfy { $0 == groupIndex } }

    mutating func removeAll() {
        while let groupIndex = list.popLast() { isIn[groupIndex] = false }
    }

    /// Removes the groups for which `isKept` returns false.
    mutating func keep(_ isKept: (Int) -> Bool) {
        list.removeAll { groupIndex in
            let isKept = isKept(groupIndex)
            isIn[groupIndex] = isKept
            return !isKept
        }
    }

    func makeIterator() -> IndexingIterator<[Int]> { list.makeIterator() }
}
