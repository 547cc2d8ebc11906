import CLockstep
import Glibc

/// Growing memory that is aligned for direct access to a disk.
final class BlockBuffer {
    static let alignment = 4096

    private var memory = UnsafeMutableRawBufferPointer.allocate(byteCount: alignment, alignment: alignment)
    var count = 0

    deinit { memory.deallocate() }

    /// The contents, valid until the buffer grows.
    var bytes: UnsafeRawBufferPointer { self[0..<count] }

    subscript(range: Range<Int>) -> UnsafeRawBufferPointer {
        precondition(range.lowerBound >= 0 && range.upperBound <= count, "a range must lie within the buffer")
        return UnsafeRawBufferPointer(rebasing: memory[range])
    }

    /// The little-endian word at a byte offset.
    subscript(word offset: Int) -> UInt64 {
        get { UInt64(littleEndian: self[offset..<offset + 8].loadUnaligned(as: UInt64.self)) }
        set {
            UnsafeMutableRawBufferPointer(mutating: self[offset..<offset + 8]).storeBytes(
                of: newValue.littleEndian, as: UInt64.self)
        }
    }

    func removeAll() { count = 0 }

    /// Returns memory behind the contents.
    func room(for size: Int) -> UnsafeMutableRawBufferPointer {
        if count + size > memory.count {
            let larger = UnsafeMutableRawBufferPointer.allocate(
                byteCount: max(count + size, 2 * memory.count), alignment: Self.alignment)
            larger.copyMemory(from: bytes)
            memory.deallocate()
            memory = larger
        }
        return UnsafeMutableRawBufferPointer(rebasing: memory[count..<count + size])
    }

    func append(_ bytes: [UInt8]) {
        bytes.withUnsafeBytes { room(for: $0.count).copyMemory(from: $0) }
        count += bytes.count
    }

    func append(word: UInt64) {
        room(for: 8).storeBytes(of: word.littleEndian, as: UInt64.self)
        count += 8
    }

    func append(zeros size: Int) {
        if let start = room(for: size).baseAddress { memset(start, 0, size) }
        count += size
    }

    /// Returns the CRC32C of a range, continued from an earlier one.
    func checksum(of range: Range<Int>, after earlier: UInt64 = 0) -> UInt64 {
        UInt64(lockstep_crc32c(UInt32(truncatingIfNeeded: earlier), self[range].baseAddress, range.count))
    }
}

extension Int {
    func roundedUp(to unit: Int) -> Int { (self + unit - 1) / unit * unit }
}
