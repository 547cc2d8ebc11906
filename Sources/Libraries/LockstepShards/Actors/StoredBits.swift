import Glibc

/// Compares the memory of two values that need not be `Equatable`. This type holds that unsafe access.
@usableFromInline
enum StoredBits {
    /// Returns true only if a value is an unchanged copy of another value. While both exist, a change of a collection or a string
    /// inside the copy gives that part new storage. Equal values may still have different bits.
    @inlinable
    static func areEqual<Value>(_ one: Value, _ other: Value) -> Bool {
        let size = MemoryLayout<Value>.size
        let isCopy = withUnsafePointer(to: one) { one in
            withUnsafePointer(to: other) { haveEqualBytes(one, $0, count: size) }
        }
        return isCopy || areEqualWithoutPadding(one, other)
    }

    /// Compares word by word. For a value of a few words, a call of `memcmp` takes several times as long.
    @inlinable @inline(__always)
    static func haveEqualBytes(_ one: UnsafeRawPointer, _ other: UnsafeRawPointer, count: Int) -> Bool {
        for offset in stride(from: 0, to: count & ~7, by: 8) {
            let word = one.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
            if word != other.loadUnaligned(fromByteOffset: offset, as: UInt64.self) { return false }
        }
        return ((count & ~7)..<count).allSatisfy {
            one.load(fromByteOffset: $0, as: UInt8.self) == other.load(fromByteOffset: $0, as: UInt8.self)
        }
    }

    /// Returns a number of first elements that are unchanged copies of those in another collection. It is 0 unless both are arrays.
    @inlinable
    static func commonPrefixLength<Elements: Collection>(_ one: Elements, _ other: Elements) -> Int {
        let size = MemoryLayout<Elements.Element>.size
        let stride = MemoryLayout<Elements.Element>.stride
        let length = one.withContiguousStorageIfAvailable { one in
            other.withContiguousStorageIfAvailable { other -> Int in
                guard let first = UnsafeRawPointer(one.baseAddress), let second = UnsafeRawPointer(other.baseAddress)
                else { return 0 }
                let count = min(one.count, other.count)
                return (0..<count).first { !haveEqualBytes(first + $0 * stride, second + $0 * stride, count: size) }
                    ?? count
            }
        }
        guard case .some(.some(let length)) = length else { return 0 }
        return length
    }

    /// Compares copies in zeroed memory. A copy need not write the padding between its fields, so the padding of two copies may differ.
    @inlinable
    static func areEqualWithoutPadding<Value>(_ one: Value, _ other: Value) -> Bool {
        withUnsafeTemporaryAllocation(of: Value.self, capacity: 2) { copies in
            guard let first = copies.baseAddress else { preconditionFailure("a buffer for two values has an address") }
            memset(first, 0, 2 * MemoryLayout<Value>.stride)
            first.initialize(to: one)
            (first + 1).initialize(to: other)
            defer { first.deinitialize(count: 2) }
            return haveEqualBytes(first, first + 1, count: MemoryLayout<Value>.size)
        }
    }
}
