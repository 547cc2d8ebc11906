import LockstepCoreTesting
import NIOCore
import Testing

@testable import LockstepFabric
@testable import LockstepNetwork

@Suite("Split and damaged TCP frames", .timeLimit(.minutes(2)))
struct TCPFrameDamageTests {
    /// Where the bytes of groups begin; nothing else is written here.
    private static let start = SharedMemoryLayout.arenaOffset

    /// Stores bytes in pieces of any size. Returns false if the inbox refuses them.
    private func store(_ bytes: ByteBuffer, in memory: RegionCopy, random: inout SeededRandom) -> Bool {
        var inbox = TCPInbox(memory.region)
        var rest = bytes
        let most = random.pick([1, 7, 64, 4096])
        while rest.readableBytes > 0, var piece = rest.readSlice(length: random.pick(1...min(rest.readableBytes, most)))
        {
            guard inbox.store(&piece) else { return false }
        }
        return true
    }

    private func frame(at offset: Int, _ words: [UInt64]) -> ByteBuffer {
        var bytes = ByteBuffer()
        bytes.writeInteger(TCPFrame.head(of: offset..<offset + words.count * 8), endianness: .little)
        for word in words { bytes.writeInteger(word, endianness: .little) }
        return bytes
    }

    @Test("Frames arrive intact however the stream is split")
    func arrivesWholeHoweverItIsCut() throws {
        for seed in 0..<40 as Range<UInt64> {
            var random = SeededRandom(seed: seed)
            var expected = [UInt64](repeating: 0, count: 256)
            var bytes = ByteBuffer()
            for _ in 0..<random.pick(1...12) {
                let first = random.pick(0...expected.count - 1)
                let words = (0..<random.pick(0...min(40, expected.count - first))).map { _ in random.next() }
                expected.replaceSubrange(first..<first + words.count, with: words)
                var next = frame(at: Self.start + first * 8, words)
                bytes.writeBuffer(&next)
            }
            let memory = try RegionCopy(size: regionSize)
            #expect(store(bytes, in: memory, random: &random))
            #expect(expected.indices.map { memory.peerRegion.loadAcquiring(Self.start + $0 * 8) } == expected)
        }
    }

    @Test("Damaged frames may close the connection but never crash the node")
    func writesNothingBesideThePeerRegionWhateverItIs() throws {
        var ended = 0
        for seed in 0..<500 as Range<UInt64> {
            var random = SeededRandom(seed: seed)
            var bytes = ByteBuffer()
            for _ in 0..<random.pick(1...6) {
                let words = (0..<random.pick(0...9)).map { _ in random.next() }
                var next = frame(at: Self.start + random.pick(0...100) * 8, words)
                bytes.writeBuffer(&next)
            }
            for _ in 0..<random.pick(1...8) {
                bytes.setInteger(UInt8(truncatingIfNeeded: random.next()), at: random.pick(0...bytes.readableBytes - 1))
            }
            if !store(bytes, in: try RegionCopy(size: regionSize), random: &random) { ended += 1 }
        }
        #expect(ended > 100)
    }
}
