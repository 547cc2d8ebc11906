import LockstepShards

/// The number of rows in each slot. With two levels, a sum and the change of a copy take 256 steps at most.
@Wire
struct SlotCounts: Codable, Sendable {
    private static let width = 128

    /// The counts of ``width`` consecutive slots each. Missing blocks, and empty blocks, stand for zeros.
    private var blocks: [[Int]] = []
    private var blockTotals: [Int] = []
    private(set) var total = 0

    init() {}

    subscript(slot: Int) -> Int {
        let (block, place) = slot.quotientAndRemainder(dividingBy: Self.width)
        return block < blocks.count && blockTotals[block] > 0 ? blocks[block][place] : 0
    }

    mutating func add(_ count: Int, toSlot slot: Int = 0) {
        guard count != 0 else { return }
        let (block, place) = slot.quotientAndRemainder(dividingBy: Self.width)
        while blocks.count <= block {
            blocks.append([])
            blockTotals.append(0)
        }
        if blocks[block].isEmpty { blocks[block] = Array(repeating: 0, count: Self.width) }
        blocks[block][place] += count
        blockTotals[block] += count
        total += count
    }

    /// Returns the number of rows in the slots below a slot.
    func rank(ofSlot slot: Int) -> Int {
        let (block, place) = slot.quotientAndRemainder(dividingBy: Self.width)
        guard block < blocks.count else { return total }
        return blockTotals[..<block].reduce(0, +) + blocks[block].prefix(place).reduce(0, +)
    }

    /// Returns the slot of the row that has some rows before it; nil if there are too few rows.
    func slot(ofRank rank: Int) -> Int? {
        var rest = rank
        func holdsRow(_ count: Int) -> Bool {
            if rest < count { return true }
            rest -= count
            return false
        }
        guard let block = blockTotals.firstIndex(where: holdsRow) else { return nil }
        return blocks[block].firstIndex(where: holdsRow).map { block * Self.width + $0 }
    }
}
