import NIOCore

/// Cuts a stream of bytes into frames, each of which follows its length in four bytes.
///
/// The decoder is a class, so that a connection can raise ``bytesMax`` while SwiftNIO's processor holds the decoder.
public final class FrameDecoder: NIOSingleStepByteToMessageDecoder {
    /// A frame, without its length.
    public typealias InboundOut = [UInt8]

    /// The treatment of a frame that is larger than the limit. Its bytes are never gathered in memory.
    public enum OversizePolicy {
        /// Throw ``FrameTooLarge`` as soon as the length has arrived.
        case fail
        /// Discard the frame, and go on with the next frame.
        case skip
    }

    /// The error for a length beyond the limit. The stream cannot be decoded any further.
    public struct FrameTooLarge: Error {
        /// The bytes that have arrived, from the length on. They may show that the peer speaks another protocol.
        public let bytes: ByteBuffer
    }

    private static let lengthBytes = MemoryLayout<UInt32>.size

    /// The size of the largest frame, without its length. A change applies from the next frame on.
    public var bytesMax: Int
    private let endianness: Endianness
    private let oversizePolicy: OversizePolicy
    /// The bytes of a skipped frame that have not been discarded yet.
    private var bytesToSkip = 0

    /// Creates a decoder for lengths in some byte order.
    public init(bytesMax: Int, endianness: Endianness, oversized oversizePolicy: OversizePolicy) {
        self.bytesMax = bytesMax
        self.endianness = endianness
        self.oversizePolicy = oversizePolicy
    }

    /// Removes the next frame from a buffer, and returns the frame without its length; nil if more bytes must arrive.
    public func decode(buffer: inout ByteBuffer) throws(FrameTooLarge) -> [UInt8]? {
        defer {
            // An idle connection must not keep the memory of its largest frame.
            if buffer.readableBytes == 0 { buffer = ByteBuffer() }
        }
        while let length = nextLength(in: &buffer) {
            if length <= bytesMax {
                guard buffer.readableBytes >= Self.lengthBytes + length else { return nil }
                buffer.moveReaderIndex(forwardBy: Self.lengthBytes)
                return buffer.readBytes(length: length)
            }
            switch oversizePolicy {
            case .fail: throw FrameTooLarge(bytes: buffer)
            case .skip: bytesToSkip = Self.lengthBytes + length
            }
        }
        return nil
    }

    /// Returns the next frame of a stream that has ended. An incomplete frame at the end is dropped.
    public func decodeLast(buffer: inout ByteBuffer, seenEOF: Bool) throws(FrameTooLarge) -> [UInt8]? {
        try decode(buffer: &buffer)
    }

    /// Discards the rest of a skipped frame, and returns the length that follows. The length stays in the buffer.
    private func nextLength(in buffer: inout ByteBuffer) -> Int? {
        let skipped = min(bytesToSkip, buffer.readableBytes)
        buffer.moveReaderIndex(forwardBy: skipped)
        bytesToSkip -= skipped
        return buffer.getInteger(at: buffer.readerIndex, endianness: endianness, as: UInt32.self).map(Int.init)
    }
}
