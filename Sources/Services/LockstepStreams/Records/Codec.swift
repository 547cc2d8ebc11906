import CCodecs

/// A compression of Kafka's batches, by its number in their attributes. This type has all calls of the libraries.
enum Codec: Int, Codable, Sendable, CaseIterable {
    case uncompressed, gzip, snappy, lz4, zstd

    private typealias Input = UnsafeBufferPointer<UInt8>
    private typealias Output = UnsafeMutableBufferPointer<UInt8>

    /// The most bytes to which a batch may expand.
    static let decodedBytesMax = 64 << 20
    /// The factor by which the room for a result grows, because most formats do not state the size.
    private static let growth = 8
    /// The value of zlib's `windowBits` for the format gzip.
    private static let gzipWindowBits: Int32 = 16 + MAX_WBITS
    /// The start of the frames of Java's snappy. Two versions follow, and then blocks with their lengths.
    private static let snappyMagic: [UInt8] = [0x82] + "SNAPPY".utf8 + [0]

    func decompress(_ bytes: ArraySlice<UInt8>) throws(StreamError) -> ArraySlice<UInt8> {
        guard self != .uncompressed else { return bytes }
        var capacity = max(bytes.count, 512)
        repeat {
            capacity = min(capacity * Self.growth, Self.decodedBytesMax)
            if let result = Self.convert(bytes, capacity: capacity, by: decompress) { return result[...] }
        } while capacity < Self.decodedBytesMax
        throw .invalidRecord("it is not \(self), or expands to more than \(Self.decodedBytesMax >> 20) MiB")
    }

    /// Throws for a valid frame that Java's client cannot read. Both formats describe a frame after four bytes of magic.
    func checkPortable(_ bytes: ArraySlice<UInt8>) throws(StreamError) {
        guard case let descriptor = Array(bytes.dropFirst(4).prefix(2)), descriptor.count == 2 else { return }
        let blockIndependence: UInt8 = 1 << 5
        if self == .lz4, descriptor[0] & blockIndependence == 0 { throw .invalidRecord("its LZ4 blocks are linked") }
        let singleSegment: UInt8 = 1 << 5
        let windowOf128MiB: UInt8 = (27 - 10) << 3
        if self == .zstd, descriptor[0] & singleSegment == 0, descriptor[1] > windowOf128MiB {
            throw .invalidRecord("its zstd window is above 128 MiB")
        }
    }

    func compress(_ bytes: ArraySlice<UInt8>) throws(StreamError) -> [UInt8] {
        guard self != .uncompressed else { return Array(bytes) }
        // Snappy has the worst bound of the four.
        guard let result = Self.convert(bytes, capacity: snappy_max_compressed_length(bytes.count) + 1024, by: compress)
        else {
            throw .invalidRecord("the node has no memory to compress it")
        }
        return result
    }

    /// - Parameter body: Returns the size of its result; nil for a failure.
    private static func convert(_ bytes: ArraySlice<UInt8>, capacity: Int, by body: (Input, Output) -> Int?) -> [UInt8]?
    {
        var size: Int?
        let result = [UInt8](unsafeUninitializedCapacity: capacity) { room, count in
            size = bytes.withUnsafeBufferPointer { body($0, Output(rebasing: room[..<capacity])) }
            count = size ?? 0
        }
        return size == nil ? nil : result
    }

    private func decompress(_ input: Input, into output: Output) -> Int? {
        switch self {
        case .uncompressed: return nil
        case .gzip:
            return Self.withStream(from: input, to: output) { stream, size in
                guard inflateInit2_(stream, Self.gzipWindowBits, ZLIB_VERSION, size) == Z_OK else { return false }
                defer { inflateEnd(stream) }
                return inflate(stream, Z_FINISH) == Z_STREAM_END
            }
        case .snappy:
            return input.starts(with: Self.snappyMagic)
                ? Self.decompressSnappyFrames(input, into: output) : Self.decompressSnappy(input, into: output)
        case .lz4:
            var context: OpaquePointer?
            guard LZ4F_createDecompressionContext(&context, UInt32(LZ4F_VERSION)) == 0 else { return nil }
            defer { LZ4F_freeDecompressionContext(context) }
            var read = input.count
            var size = output.count
            let missing = LZ4F_decompress(context, output.baseAddress, &size, input.baseAddress, &read, nil)
            return missing == 0 && read == input.count ? size : nil
        case .zstd:
            let size = ZSTD_decompress(output.baseAddress, output.count, input.baseAddress, input.count)
            return ZSTD_isError(size) == 0 ? size : nil
        }
    }

    private static func decompressSnappy(_ input: Input, into output: Output) -> Int? {
        var size = output.count
        return snappy_uncompress(input.baseAddress, input.count, output.baseAddress, &size) == SNAPPY_OK ? size : nil
    }

    private static func decompressSnappyFrames(_ input: Input, into output: Output) -> Int? {
        let numberBytes = 4
        var rest = input.dropFirst(snappyMagic.count + 2 * numberBytes)
        var size = 0
        while !rest.isEmpty {
            let length = rest.prefix(numberBytes).reduce(0) { $0 << 8 | Int($1) }
            rest = rest.dropFirst(numberBytes)
            guard length <= rest.count,
                let count = decompressSnappy(
                    Input(rebasing: rest.prefix(length)), into: Output(rebasing: output[size...]))
            else { return nil }
            rest = rest.dropFirst(length)
            size += count
        }
        return size
    }

    private func compress(_ input: Input, into output: Output) -> Int? {
        switch self {
        case .uncompressed: return nil
        case .gzip:
            return Self.withStream(from: input, to: output) { stream, size in
                guard
                    deflateInit2_(
                        stream, Z_DEFAULT_COMPRESSION, Z_DEFLATED, Self.gzipWindowBits, MAX_MEM_LEVEL,
                        Z_DEFAULT_STRATEGY, ZLIB_VERSION, size) == Z_OK
                else { return false }
                defer { deflateEnd(stream) }
                return deflate(stream, Z_FINISH) == Z_STREAM_END
            }
        case .snappy:
            var size = output.count
            return snappy_compress(input.baseAddress, input.count, output.baseAddress, &size) == SNAPPY_OK ? size : nil
        case .lz4:
            // Java's client cannot read linked blocks, which are the library's default.
            var preferences = LZ4F_preferences_t()
            preferences.frameInfo.blockMode = LZ4F_blockIndependent
            let size = LZ4F_compressFrame(
                output.baseAddress, output.count, input.baseAddress, input.count, &preferences)
            return LZ4F_isError(size) == 0 ? size : nil
        case .zstd:
            guard let context = ZSTD_createCCtx() else { return nil }
            defer { ZSTD_freeCCtx(context) }
            // A producer may have used a longer window than the default, without which its batch could grow many times over.
            ZSTD_CCtx_setParameter(context, ZSTD_c_enableLongDistanceMatching, 1)
            let size = ZSTD_compress2(context, output.baseAddress, output.count, input.baseAddress, input.count)
            return ZSTD_isError(size) == 0 ? size : nil
        }
    }

    /// Runs zlib, and returns the size of the result if `body` has succeeded and has used all input.
    private static func withStream(
        from input: Input, to output: Output, _ body: (z_streamp, _ streamSize: Int32) -> Bool
    ) -> Int? {
        var stream = z_stream()
        stream.next_in = UnsafeMutablePointer(mutating: input.baseAddress)
        stream.avail_in = UInt32(input.count)
        stream.next_out = output.baseAddress
        stream.avail_out = UInt32(output.count)
        return body(&stream, Int32(MemoryLayout<z_stream>.size)) && stream.avail_in == 0 ? Int(stream.total_out) : nil
    }
}
