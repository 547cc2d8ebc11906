/// A shard for each slot, stored as runs of consecutive slots.
@Wire
struct SlotLayout: Codable, Sendable, Equatable {
    /// The first slot of each run, ascending from 0.
    private var starts: [Int]
    private var shards: [Int]

    /// Divides the slots evenly, in order.
    init(shards count: Int) {
        starts = (0..<count).map { ($0 * Slot.count + count - 1) / count }
        shards = Array(0..<count)
    }

    /// Returns the shard that has a slot in ``init(shards:)``.
    static func firstOwner(of slot: Int, shards count: Int) -> Int { slot * count / Slot.count }

    subscript(slot: Int) -> Int { shards[run(of: slot)] }

    /// True if one shard has all slots.
    var hasOneRun: Bool { starts.count == 1 }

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
        starts.indices.map { (starts[$0]..<($0 + 1 < starts.count ? starts[$0 + 1] : Slot.count), shards[$0]) }
    }

    func slots(of shard: Int) -> RangeSet<Int> { RangeSet(runs.lazy.filter { $0.shard == shard }.map(\.slots)) }

    /// The slots of each shard that has any.
    var slotsByShard: [Int: RangeSet<Int>] {
        runs.reduce(into: [:]) { $0[$1.shard, default: RangeSet()].insert(contentsOf: $1.slots) }
    }

    mutating func assign(_ slots: Range<Int>, to shard: Int) {
        guard !slots.isEmpty else { return }
        let after = slots.upperBound < Slot.count ? self[slots.upperBound] : shard
        let isNewRun = slots.lowerBound == 0 || self[slots.lowerBound - 1] != shard
        let added = (isNewRun ? [(slots.lowerBound, shard)] : []) + (after == shard ? [] : [(slots.upperBound, after)])
        let replaced = (slots.lowerBound == 0 ? 0 : run(of: slots.lowerBound - 1) + 1)..<run(of: slots.upperBound) + 1
        starts.replaceSubrange(replaced, with: added.map(\.0))
        shards.replaceSubrange(replaced, with: added.map(\.1))
    }

    /// Returns the fewest moves after which each of the first `count` shards has the same number of slots, give or take one.
    func moves(toShards count: Int) -> [(from: Int, to: Int, slots: [Range<Int>])] {
        let owned = slotsByShard
        // The shards that have the most slots keep the remainder.
        let order = (0..<count).sorted { (owned[$1]?.slotCount ?? 0, $0) < (owned[$0]?.slotCount ?? 0, $1) }
        let shares = Dictionary(
            uniqueKeysWithValues: order.enumerated().map {
                ($1, Slot.count / count + ($0 < Slot.count % count ? 1 : 0))
            })
        var takers = (0..<count).map { (shard: $0, need: shares[$0, default: 0] - (owned[$0]?.slotCount ?? 0)) }.filter
        { $0.need > 0 }[...]
        var moves: [(from: Int, to: Int, slots: [Range<Int>])] = []
        for (from, slots) in owned.sorted(by: { $0.key < $1.key }) {
            var surplus = slots.ranges.joined().dropFirst(shares[from, default: 0])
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
