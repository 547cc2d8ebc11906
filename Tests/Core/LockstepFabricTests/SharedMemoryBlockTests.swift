import Glibc
import Testing

@testable import LockstepFabric

@Suite("Shared memory blocks")
struct SharedMemoryBlockTests {
    @Test("A mapped block shows the bytes that its creator writes", arguments: [1, 4095, 4096, 1_000_003])
    func blockShowsItsCreatorsWrites(_ count: Int) throws {
        let made = try SharedMemoryBlock(name: "block", size: count)
        let taken = try SharedMemoryBlock(mapping: try #require(made.descriptor), size: made.size)
        #expect(taken.withBytes(0..<count) { $0.allSatisfy { $0 == 0 } })
        for round in 1...2 {
            let bytes = (0..<count).map { UInt8(truncatingIfNeeded: $0 &* 31 &+ round) }
            made.bytesToWrite(0..<count).copyBytes(from: bytes)
            #expect(taken.withBytes(0..<count) { Array($0) } == bytes)
        }
    }

    @Test("A block cannot be mapped with a larger size")
    func isRefusedWithAnotherSize() throws {
        let made = try SharedMemoryBlock(name: "block", size: 100)
        let descriptor = try #require(made.descriptor)
        #expect(throws: FabricError.self) { _ = try SharedMemoryBlock(mapping: descriptor, size: 101) }
    }

    @Test("A pipe cannot be mapped as a block")
    func isRefusedIfItsOwnerCouldShrinkIt() throws {
        var ends: [Int32] = [0, 0]
        try #require(pipe(&ends) == 0)
        defer { ends.forEach { close($0) } }
        #expect(throws: FabricError.self) { _ = try SharedMemoryBlock(mapping: ends[0], size: 1) }
    }
}
