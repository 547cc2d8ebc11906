import LockstepCoreTesting
import Testing

@testable import LockstepFabric

@Suite("The extents of a region")
struct ExtentTests {
    @Test(
        "Allocations do not overlap, those in one extent are for one NUMA node, and little memory is skipped",
        arguments: 1...5 as ClosedRange<UInt64>)
    func extents(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        let size = 200 * Extent.size + 4096
        var arena = Arena(size: size, start: 8192)
        var homes: [Int: Int?] = [0: nil]
        var taken = RangeSet(0..<8192)
        while case let numaNode = [nil, 0, 1][Int.random(in: 0..<3, using: &random)],
            case let count = [128, 1 << 17, 2 * Extent.size][Int.random(in: 0..<3, using: &random)],
            let (bytes, newExtents) = arena.allocate(count, on: numaNode)
        {
            #expect(bytes.count == count && bytes.upperBound <= size && taken.isDisjoint(RangeSet(bytes)))
            taken.insert(contentsOf: bytes)
            for offset in stride(from: newExtents.lowerBound, to: newExtents.upperBound, by: Extent.size) {
                #expect(homes.updateValue(numaNode, forKey: offset / Extent.size) == nil)
            }
            for extent in bytes.lowerBound / Extent.size...(bytes.upperBound - 1) / Extent.size {
                #expect(homes[extent] == .some(numaNode))
            }
        }
        #expect(arena.usedBytes > size * 3 / 4)
    }

    @Test("The usual rings of two NUMA nodes in turn fill nine tenths of a region")
    func alternating() {
        var arena = Arena(size: 1 << 30, start: 2 << 20)
        var groups = 0
        while arena.allocate(128, on: groups % 2) != nil, arena.allocate(2 << 20, on: groups % 2) != nil { groups += 1 }
        #expect(groups > 512 * 9 / 10)
    }
}
