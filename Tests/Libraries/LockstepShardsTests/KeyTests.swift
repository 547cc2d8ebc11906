import LockstepTesting
import Testing

@_spi(Services) @testable import LockstepShards

@Suite("Keys and slots")
struct KeyTests {
    /// The slots are those that `CLUSTER KEYSLOT` of Redis answers. 12739 is the check value of CRC-16/XMODEM.
    @Test(
        "A key has the slot that Redis Cluster gives it",
        arguments: [
            ("123456789", 12739), ("", 0), ("foo", 12182), ("bar", 5061), ("hello", 866), ("somekey", 11058),
            ("foo{hash_tag}", 2515),
            ("{foo}.following", 12182), ("x{bar}{zap}", 5061), ("foo{}{bar}", 8363), ("foo{bar", 15278),
            ("foo{{bar}}zap", 4015), ("}{a}", 15495), ("\u{E9}", 10180),
        ])
    func slotsOfRedis(key: String, slot: Int) throws { #expect(try key.slot == slot) }

    @Test("An integer has the slot of its digits")
    func integers() throws {
        #expect(try 123_456_789.slot == 12739 && UInt64(123_456_789).slot == 12739 && (-5).slot == "-5".slot)
    }

    @Test("A layout has the shard that was last assigned to each slot", arguments: 1...20 as ClosedRange<UInt64>)
    func layouts(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        let count = random.pick([1, 3, 7, 1024])
        var layout = SlotLayout(shards: count)
        var owners = Slot.all.map { $0 * count / Slot.count }
        for _ in 0..<50 {
            let ends = (0..<2).map { _ in random.pick([0, 5462, Slot.count, random.pick(0...Slot.count)]) }.sorted()
            let slots = ends[0]..<ends[1]
            let shard = random.pick(0...2)
            layout.assign(slots, to: shard)
            owners.replaceSubrange(slots, with: repeatElement(shard, count: slots.count))
        }
        #expect(Slot.all.map { layout[$0] } == owners)
    }

    @Test("A resize moves the fewest slots, and leaves equal shares")
    func resizes() {
        var layout = SlotLayout(shards: 16)
        for count in [24, 7, 1024, 1000, 1, 3] {
            let before = layout.slotsByShard.mapValues(\.slotCount)
            let moves = layout.moves(toShards: count)
            for move in moves { for slots in move.slots { layout.assign(slots, to: move.to) } }
            let after = layout.slotsByShard.mapValues(\.slotCount)
            #expect(after.count == count && after.values.allSatisfy { (0...1).contains($0 - Slot.count / count) })
            let moved = moves.reduce(0) { $0 + RangeSet($1.slots).slotCount }
            #expect(moved == after.reduce(0) { $0 + max(0, $1.value - before[$1.key, default: 0]) })
        }
    }

    @Test("A keyed map has the entries and the encoding of a dictionary")
    func keyedMap() throws {
        var map = KeyedMap<String, Int>()
        var plain: [String: Int] = [:]
        for number in 0..<5000 {
            let key = "{\(number % 40)}\(number % 700)"
            if number % 7 == 0 {
                map[key] = nil
                plain[key] = nil
            } else {
                map[key] = number
                plain[key] = number
            }
        }
        #expect(try WireWriter.bytes(of: map) == WireWriter.bytes(of: plain))
        #expect(try WireReader.value(in: WireWriter.bytes(of: plain)) == map)
        #expect(try map.keys.map { try $0.slot } == plain.keys.map { try $0.slot }.sorted())
    }
}
