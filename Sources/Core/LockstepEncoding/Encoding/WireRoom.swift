/// A buffer that is filled from the start: lent memory at first, its own when that is full.
///
/// This is the one place that writes to memory; everything above it only supplies the bytes. Unchecked because it holds
/// a pointer: to memory of `owner`, or to memory that its lender leaves alone.
@usableFromInline
package struct WireRoom: @unchecked Sendable {
    /// The address of the first byte.
    @usableFromInline var start: UnsafeMutableRawPointer
    /// The number of bytes that are filled.
    @usableFromInline package var count = 0
    /// The size of the memory, in bytes.
    @usableFromInline var capacity: Int
    /// Keeps the memory, unless it is lent.
    @usableFromInline var owner: AnyObject?

    /// The capacity of the first memory of its own.
    private static let firstCapacity = 112
    /// Points at nothing, for a room without memory.
    @inlinable static var nowhere: UnsafeMutableRawPointer { UnsafeMutableRawPointer(bitPattern: 16).unsafelyUnwrapped }

    /// Creates a buffer without memory.
    @inlinable @inline(__always)
    package init() {
        start = Self.nowhere
        capacity = 0
    }

    /// Creates a buffer that fills lent memory first. The memory must outlive the buffer.
    @inlinable @inline(__always)
    init(lent memory: UnsafeMutableRawBufferPointer) {
        start = memory.baseAddress ?? Self.nowhere
        capacity = memory.count
    }

    /// Returns the buffer and gives up its memory, so that the result holds the only reference.
    @inlinable @inline(__always)
    mutating func take() -> WireRoom {
        let room = self
        owner = nil
        return room
    }

    /// The filled bytes, valid until the room grows or is released.
    @inlinable package var filled: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: start, count: count) }

    /// True if the memory that was lent was too small.
    @inlinable var hasGrown: Bool { owner != nil }
}

// MARK: - Filling

extension WireRoom {
    /// Makes sure that `more` bytes can be appended.
    @inlinable @inline(__always)
    package mutating func reserve(_ more: Int) {
        if capacity &- count < more { grow(by: more) }
    }

    /// Moves to larger memory of its own.
    @usableFromInline @inline(never)
    mutating func grow(by more: Int) {
        // Somewhat more than a large value takes, so that a short value after it does not cause another copy.
        move(to: max(Self.firstCapacity, 2 * capacity, count + more + more / 16))
    }

    /// Copies shared memory before it is written.
    @inlinable @inline(__always)
    package mutating func becomeOnlyOwner() {
        if owner != nil, !isKnownUniquelyReferenced(&owner) { move(to: capacity) }
    }

    @usableFromInline @inline(never)
    mutating func move(to capacity: Int) {
        let memory = ManagedBuffer<Void, UInt8>.create(minimumCapacity: capacity) { _ in }
        memory.withUnsafeMutablePointerToElements { elements in
            LargeMemory.prepare(UnsafeMutableRawBufferPointer(start: elements, count: capacity))
        }
        // The elements are stored in the object, which never moves, so the pointer stays valid.
        let elements = memory.withUnsafeMutablePointerToElements { UnsafeMutableRawPointer($0) }
        elements.copyMemory(from: start, byteCount: count)
        start = elements
        owner = memory
        self.capacity = capacity
    }

    /// Stores an integer as it is. Room for it must be reserved.
    @inlinable @inline(__always)
    package mutating func store<T: FixedWidthInteger & BitwiseCopyable>(_ value: T) {
        start.storeBytes(of: value.littleEndian, toByteOffset: count, as: T.self)
        // Within the capacity, which was checked.
        count &+= MemoryLayout<T>.size
    }

    /// Stores an integer in 1 to 10 bytes. Room for 10 must be reserved.
    @inlinable @inline(__always)
    mutating func storeVarint(_ value: UInt64) {
        // Most varints are short, and need only a comparison.
        if value < 1 << 7 {
            store(UInt8(truncatingIfNeeded: value))
        } else if value < 1 << 14 {
            store(UInt16(truncatingIfNeeded: value & 0x7F | 0x80 | (value >> 7) << 8))
        } else {
            storeLongVarint(value)
        }
    }

    @inlinable @inline(never)
    mutating func storeLongVarint(_ value: UInt64) {
        guard value >> 56 == 0 else { return storeWideVarint(value) }
        let size = WireVarint.size(value)
        let marks = 0x0080_8080_8080_8080 & ((1 &<< UInt64(8 &* (size &- 1))) &- 1)
        start.storeBytes(of: (WireVarint.spread(value) | marks).littleEndian, toByteOffset: count, as: UInt64.self)
        count &+= size
    }

    @usableFromInline @inline(never)
    mutating func storeWideVarint(_ value: UInt64) {
        var rest = value
        while rest >= 0x80 {
            store(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        store(UInt8(truncatingIfNeeded: rest))
    }

    /// Stores integers in a byte each, up to the first that takes more, and returns how many. Room for all must be reserved.
    mutating func storeShort(from integers: Slice<UnsafeBufferPointer<Int>>) -> Int {
        let target = start + count
        var stored = 0
        for integer in integers {
            guard integer.isShort else { break }
            target.storeBytes(of: UInt8(truncatingIfNeeded: integer), toByteOffset: stored, as: UInt8.self)
            stored &+= 1
        }
        count &+= stored
        return stored
    }

    /// Stores bytes. Room for them must be reserved.
    @inlinable @inline(__always)
    package mutating func store(from source: UnsafeRawPointer, count more: Int) {
        (start + count).copyMemory(from: source, byteCount: more)
        count &+= more
    }

    /// Overwrites an integer that was stored before.
    package mutating func replace(at offset: Int, with value: UInt32) {
        precondition((0...count - 4).contains(offset), "only filled bytes can be replaced")
        start.storeBytes(of: value.littleEndian, toByteOffset: offset, as: UInt32.self)
    }

    /// Inserts a byte at `index`, shifting the later bytes.
    mutating func insert(_ byte: UInt8, at index: Int) {
        reserve(1)
        (start + index + 1).copyMemory(from: start + index, byteCount: count - index)
        start.storeBytes(of: byte, toByteOffset: index, as: UInt8.self)
        count += 1
    }
}
