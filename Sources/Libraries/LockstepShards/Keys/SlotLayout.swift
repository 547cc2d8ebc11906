/// A shard for each slot, stored as runs of consecutive slots.
@Wire
struct SlotLayout: Codable, Sendable, Equatable {
    /// The first slot of each run, ascending from 0.
    private var starts: [Int]
    /// The shard of each run. Neighboring runs have different shards.
    private var shards: [Int]

    /// Divides the slots evenly, in order.
    init(shards count: Int) {
        starts = (0..<count).map { ($0 * Slot.count + count - 1) / count }
        shards = Array(0..<count)
    }

    subscript(slot: Int) -> Int { shards[run(of: slot)] }

    /// True if one shard has all slots.
    var hasOneRun: Bool { starts.count == 1 }

    /// Returns the index of the run that contains a slot.
    private func run(of slot: Int) -> Int {
        var low = 0
        var high = starts.count
        while high - low > 1 {
            let middle = (low + high) / 2
            if starts[middle] <= slot { low = middle } else { high = middle }
        }
        return low
    }

    var runs: [(slots: Range<Int>, shard: Int)] {
        let ends = starts.dropFirst() + [Slot.count]
        return zip(zip(starts, ends), shards).map { bounds, shard in (bounds.0..<bounds.1, shard) }
    }

    func slots(of shard: Int) -> RangeSet<Int> { RangeSet(runs.lazy.filter { $0.shard == shard }.map(\.slots)) }

    /// The slots of each shard that has any.
    var slotsByShard: [Int: RangeSet<Int>] {
        runs.reduce(into: [:]) { $0[$1.shard, default: RangeSet()].insert(contentsOf: $1.slots) }
    }

    mutating func assign(_ slots: Range<Int>, to shard: Int) {
        guard !slots.isEmpty else { return }
        // The runs that begin from the first slot through the slot after the last are replaced by at most two runs.
        let firstReplaced = slots.lowerBound == 0 ? 0 : run(of: slots.lowerBound - 1) + 1
        let replaced = firstReplaced..<run(of: slots.upperBound) + 1
        var added: [(start: Int, shard: Int)] = []
        let extendsRunBefore = slots.lowerBound > 0 && self[slots.lowerBound - 1] == shard
        if !extendsRunBefore { added.append((slots.lowerBound, shard)) }
        if slots.upperBound < Slot.count, self[slots.upperBound] != shard {
            added.append((slots.upperBound, self[slots.upperBound]))
        }
        starts.replaceSubrange(replaced, with: added.map(\.start))
        shards.replaceSubrange(replaced, with: added.map(\.shard))
    }

    /// Returns the fewest moves after which each of the first `count` shards has the same number of slots, give or take one.
    func moves(toShards count: Int) -> [(from: Int, to: Int, slots: [Range<Int>])] {
        let owned = slotsByShard
        let present = (0..<count).map { owned[$0]?.slotCount ?? 0 }
        // The shards that have the most slots keep the remainder. Among equal shards, the lowest indices do.
        let fullestFirst = (0..<count).sorted { (present[$1], $0) < (present[$0], $1) }
        var shares = Array(repeating: Slot.count / count, count: count)
        for shard in fullestFirst.prefix(Slot.count % count) { shares[shard] += 1 }
        let needs = (0..<count).map { (shard: $0, need: shares[$0] - present[$0]) }
        var takers = ArraySlice(needs.filter { $0.need > 0 })
        var moves: [(from: Int, to: Int, slots: [Range<Int>])] = []
        for (from, slots) in owned.sorted(by: { $0.key < $1.key }) {
            let kept = from < count ? shares[from] : 0
            var surplus = slots.ranges.joined().dropFirst(kept)
            while let taker = takers.first, !surplus.isEmpty {
                let given = RangeSet(surplus.prefix(taker.need).map { $0..<$0 + 1 })
                moves.append((from, taker.shard, Array(given.ranges)))
                surplus = surplus.dropFirst(taker.need)
                takers[takers.startIndex].need -= given.slotCount
                if takers[takers.startIndex].need == 0 { takers.removeFirst() }
            }
        }
        return moves
    }
}

extension RangeSet<Int> {
    var slotCount: Int { ranges.reduce(0) { $0 + $1.count } }
}
