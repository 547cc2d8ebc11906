import LockstepNetwork
import NIOCore
import Testing

@Suite("Frames after their length")
struct FrameDecoderTests {
    /// Returns the frames of a stream that arrives in pieces of one size.
    private func frames(in stream: [UInt8], pieceBytes: Int, by decoder: FrameDecoder) throws -> [[UInt8]] {
        let processor = NIOSingleStepByteToMessageProcessor(decoder)
        var frames: [[UInt8]] = []
        for start in stride(from: 0, to: stream.count, by: pieceBytes) {
            try processor.process(buffer: ByteBuffer(bytes: stream[start...].prefix(pieceBytes))) { frames.append($0) }
        }
        return frames
    }

    @Test("Frames arrive whole and in order, wherever the stream is cut", arguments: [1, 3, 5, 100])
    func framesArriveWhole(pieceBytes: Int) throws {
        let stream: [UInt8] = [2, 0, 0, 0, 10, 11, 0, 0, 0, 0, 1, 0, 0, 0, 12, 2, 0, 0, 0, 13]
        let decoder = FrameDecoder(bytesMax: 2, endianness: .little, oversized: .fail)
        #expect(try frames(in: stream, pieceBytes: pieceBytes, by: decoder) == [[10, 11], [], [12]])
    }

    @Test("A skipped frame is not mistaken for the frames that it contains", arguments: [1, 3, 5, 100])
    func oversizedFrameIsSkipped(pieceBytes: Int) throws {
        let stream: [UInt8] = [0, 0, 0, 5, 0, 0, 0, 1, 66, 0, 0, 0, 1, 12]
        let decoder = FrameDecoder(bytesMax: 4, endianness: .big, oversized: .skip)
        #expect(try frames(in: stream, pieceBytes: pieceBytes, by: decoder) == [[12]])
    }

    @Test("A length beyond the limit fails before the frame's bytes arrive")
    func oversizedFrameFailsEarly() {
        let decoder = FrameDecoder(bytesMax: 4, endianness: .big, oversized: .fail)
        let error = #expect(throws: FrameDecoder.FrameTooLarge.self) {
            try frames(in: [0, 0, 0, 5], pieceBytes: 4, by: decoder)
        }
        #expect(error?.bytes == ByteBuffer(bytes: [0, 0, 0, 5]))
    }

    @Test("A limit that one frame raises holds for the next frame of the same read")
    func raisedLimitHoldsAtOnce() throws {
        let decoder = FrameDecoder(bytesMax: 1, endianness: .big, oversized: .fail)
        let stream = ByteBuffer(bytes: [0, 0, 0, 1, 10, 0, 0, 0, 2, 11, 12])
        var frames: [[UInt8]] = []
        try NIOSingleStepByteToMessageProcessor(decoder).process(buffer: stream) { frame in
            frames.append(frame)
            decoder.bytesMax = 2
        }
        #expect(frames == [[10], [11, 12]])
    }

    @Test("A drained buffer gives its memory back")
    func drainedBufferIsReleased() throws {
        var buffer = ByteBuffer(bytes: [0, 1, 0, 0] + [UInt8](repeating: 7, count: 1 << 16))
        let frame = try FrameDecoder(bytesMax: 1 << 16, endianness: .big, oversized: .fail).decode(buffer: &buffer)
        #expect(frame?.count == 1 << 16)
        #expect(buffer.capacity == 0)
    }
}
