/// A few short strings in one allocation, like a listpack of Redis. Each change makes a new allocation of the exact size.
///
/// The bytes are the number of strings, the size of an end, the end of each string, and the strings. An end has one byte if that is
/// enough, and otherwise two. Any further bytes are a trailer, which a change drops.
struct PackedStrings: Sendable {
    /// The largest size, whose copy takes about as long as a change of a tree.
    static let bytesMax = 4096
    private static let headBytes = 2

    let storage: HeapBytes

    static let empty = PackedStrings(storage: HeapBytes(count: headBytes) { $0.copyBytes(from: [0, 1]) })

    /// The size without the trailer.
    var byteCount: Int { storage.withBytes { Layout($0).byteCount } }
    /// The size with two bytes for each end. That decides which values are rows on disk, and so must not change.
    var wideByteCount: Int { storage.withBytes { Self.headBytes + 2 * count + Layout($0).start(count) } }
    var count: Int { storage.withBytes { Layout($0).count } }

    subscript(index: Int) -> ByteString {
        storage.withBytes { ByteString(copying: Layout($0).strings(index..<index + 1)) }
    }

    /// Returns the first index of a string, among the multiples of `step`.
    func firstIndex(of string: ByteString, step: Int) -> Int? {
        storage.withBytes { bytes in
            let layout = Layout(bytes)
            return string.withBytes { wanted in
                stride(from: 0, to: layout.count, by: step).first { index in
                    let own = layout.strings(index..<index + 1)
                    return own.count == wanted.count && own.last == wanted.last && own.elementsEqual(wanted)
                }
            }
        }
    }

    /// Returns a copy with other strings at some indices; nil if that would be too large.
    func replacing(_ replaced: Range<Int>, by new: some Collection<ByteString>) -> PackedStrings? {
        storage.withBytes { bytes in
            let old = Layout(bytes)
            let before = old.strings(0..<replaced.lowerBound)
            let after = old.strings(replaced.upperBound..<old.count)
            let count = old.count - replaced.count + new.count
            let stringBytes = new.reduce(before.count + after.count) { $0 + $1.count }
            guard count <= UInt8.max, Self.headBytes + 2 * count + stringBytes <= Self.bytesMax else { return nil }
            let width = stringBytes <= UInt8.max ? 1 : 2
            let headBytes = Self.headBytes + count * width
            return PackedStrings(
                storage: HeapBytes(count: headBytes + stringBytes) { copy in
                    var numbers = 0
                    var end = 0
                    func add(number: Int) {
                        let offset = Self.headBytes + numbers * width
                        copy[offset] = UInt8(truncatingIfNeeded: number)
                        if width == 2 { copy[offset + 1] = UInt8(number >> 8) }
                        numbers += 1
                    }
                    func add(bytes: UnsafeRawBufferPointer) {
                        UnsafeMutableRawBufferPointer(rebasing: copy[(headBytes + end)...]).copyMemory(from: bytes)
                        end += bytes.count
                    }
                    copy[0] = UInt8(count)
                    copy[1] = UInt8(width)
                    for index in 0..<replaced.lowerBound { add(number: old.start(index + 1)) }
                    add(bytes: before)
                    for string in new {
                        string.withBytes(add(bytes:))
                        add(number: end)
                    }
                    let shift = end - old.start(replaced.upperBound)
                    for index in replaced.upperBound..<old.count { add(number: old.start(index + 1) + shift) }
                    add(bytes: after)
                })
        }
    }

    /// Returns a ``storage`` whose trailer has a word and some further bytes.
    func adding(trailer word: UInt64, _ rest: ByteString) -> HeapBytes {
        let size = byteCount
        return HeapBytes(count: size + 8 + rest.count) { copy in
            storage.withBytes { copy.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0[..<size])) }
            copy.storeBytes(of: word, toByteOffset: size, as: UInt64.self)
            rest.withBytes { UnsafeMutableRawBufferPointer(rebasing: copy[(size + 8)...]).copyMemory(from: $0) }
        }
    }

    /// The trailer of a storage from ``adding(trailer:_:)``.
    var trailer: (word: UInt64, rest: ByteString) {
        storage.withBytes { bytes in
            let size = Layout(bytes).byteCount
            return (
                bytes.loadUnaligned(fromByteOffset: size, as: UInt64.self),
                ByteString(copying: UnsafeRawBufferPointer(rebasing: bytes[(size + 8)...]))
            )
        }
    }

    private struct Layout {
        private let bytes: UnsafeRawBufferPointer
        let count: Int
        private let width: Int

        init(_ bytes: UnsafeRawBufferPointer) {
            self.bytes = bytes
            count = Int(bytes[0])
            width = Int(bytes[1])
        }

        var byteCount: Int { headBytes + count * width + start(count) }

        /// Returns the size of the strings before an index.
        func start(_ index: Int) -> Int {
            guard index > 0 else { return 0 }
            let offset = headBytes + (index - 1) * width
            return Int(bytes[offset]) | (width == 2 ? Int(bytes[offset + 1]) << 8 : 0)
        }

        func strings(_ indices: Range<Int>) -> UnsafeRawBufferPointer {
            precondition(indices.lowerBound >= 0 && indices.upperBound <= count, "an index must be in range")
            let first = headBytes + count * width
            return UnsafeRawBufferPointer(
                rebasing: bytes[first + start(indices.lowerBound)..<first + start(indices.upperBound)])
        }
    }
}
