import LockstepTesting
import Testing

@testable import LockstepStreams

@Suite("The codecs of batches")
struct CodecTests {
    @Test(
        "Damaged bytes give an error or a result within the limit, and cut bytes give an error",
        arguments: Codec.allCases.dropFirst())
    func fuzzing(codec: Codec) throws {
        var random = SeededRandom(seed: 1)
        let text = Array((0..<500).map(String.init).joined(separator: " and ").utf8)[...]
        let whole = try codec.compress(text)
        #expect(try codec.decompress(whole[...]) == text)
        for _ in 0..<500 {
            var bytes = whole
            let place = random.pick(0...bytes.count - 1)
            bytes[place] = UInt8(random.pick(0...255))
            // Only gzip has a checksum, so the others may decode.
            if let decoded = try? codec.decompress(bytes[...]), codec == .gzip { #expect(decoded == text) }
            #expect(throws: StreamError.self) { try codec.decompress(whole[..<max(1, place)]) }
        }
    }

    @Test("A frame with options that Java's client lacks is refused", arguments: [Codec.lz4, .zstd])
    func portability(codec: Codec) throws {
        var bytes = try codec.compress([1, 2, 3])
        try codec.checkPortable(bytes[...])
        bytes[4...5] = [0, 255]
        #expect(throws: StreamError.self) { try codec.checkPortable(bytes[...]) }
    }

    @Test("Compressing a batch again finds the repeats that its producer's long window has found")
    func longWindow() throws {
        var random = SeededRandom(seed: 1)
        let noise = (0..<400_000).map { _ in random.next() }.withUnsafeBytes(Array.init)
        #expect(try Codec.zstd.compress((noise + noise + noise)[...]).count < 2 * noise.count)
    }

    @Test("Records that expand beyond the limit are refused", arguments: Codec.allCases.dropFirst())
    func limit(codec: Codec) throws {
        let compressed = try codec.compress(ArraySlice(repeating: 0, count: Codec.decodedBytesMax + 1))
        #expect(throws: StreamError.self) { try codec.decompress(compressed[...]).count }
    }
}
