/// A few short strings in one allocation, like a listpack of Redis. Each change makes a new allocation of the exact size.
///
/// The bytes are the number of strings, the end of each string, and the strings. Each number has two bytes.
struct PackedStrings: Sendable {
    /// The largest size, whose copy takes about as long as a change of a tree.
    static let bytesMax = 4096
    private static let numberBytes = MemoryLayout<UInt16>.size

    private let storage: HeapBytes

    static let empty = PackedStrings(storage: HeapBytes(count: numberBytes) { $0.storeBytes(of: 0, as: UInt16.self) })

    var byteCount: Int { storage.count }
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
            let headBytes = (1 + count) * Self.numberBytes
            let size = new.reduce(headBytes + before.count + after.count) { $0 + $1.count }
            guard size <= Self.bytesMax else { return nil }
            return PackedStrings(
                storage: HeapBytes(count: size) { copy in
                    var numbers = 0
                    var end = 0
                    func add(number: Int) {
                        copy.storeBytes(of: UInt16(number), toByteOffset: numbers * Self.numberBytes, as: UInt16.self)
                        numbers += 1
                    }
                    func add(bytes: UnsafeRawBufferPointer) {
                        UnsafeMutableRawBufferPointer(rebasing: copy[(headBytes + end)...]).copyMemory(from: bytes)
                        end += bytes.count
                    }
                    add(number: count)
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

    private struct Layout {
        private let bytes: UnsafeRawBufferPointer
        let count: Int

        init(_ bytes: UnsafeRawBufferPointer) {
            self.bytes = bytes
            count = Int(bytes.loadUnaligned(as: UInt16.self))
        }

        /// Returns the size of the strings before an index.
        func start(_ index: Int) -> Int {
            index == 0 ? 0 : Int(bytes.loadUnaligned(fromByteOffset: index * numberBytes, as: UInt16.self))
        }

        func strings(_ indices: Range<Int>) -> UnsafeRawBufferPointer {
            precondition(indices.lowerBound >= 0 && indices.upperBound <= count, "an index must be in range")
            let first = (1 + count) * numberBytes
            return UnsafeRawBufferPointer(
                rebasing: bytes[first + start(indices.lowerBound)..<first + start(indices.upperBound)])
        }
    }
}
