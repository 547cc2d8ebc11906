/// Writes values as bytes.
///
/// Every value begins with a byte that identifies its kind, so that readers can check and skip unknown values. There is
/// one way to write each value: equal values have equal bytes.
///
/// | first byte | value | what follows |
/// | --- | --- | --- |
/// | `00`–`7F` | the integers 0 to 127 | |
/// | `80`–`BF` | a string of 0 to 63 bytes | UTF-8 |
/// | `C0` | nil | |
/// | `C1` | some, only before a value that begins with `C0` or `C1` itself | the value |
/// | `C2`, `C3` | false, true | |
/// | `C4` | a larger integer below 2⁶⁴ | a varint |
/// | `C5` | a negative integer n, −2⁶⁴ or above | the varint of −1 − n |
/// | `C6`, `C7` | wider integers, as above | 16 bytes |
/// | `C8`, `C9` | `Float`, `Double` | the bits, 4 or 8 bytes |
/// | `CA` | a longer string | a varint count, UTF-8 |
/// | `CB` | bytes | a varint count, the bytes |
/// | `CC` | array | a varint count, the elements |
/// | `CD` | set | a varint count, the elements in ascending order of their bytes |
/// | `CE` | map | a varint count, keys and values in ascending order of the bytes of the keys |
///
/// Numbers of a fixed width are little-endian. A varint has 7 bits a byte, the lowest first, the top bit set
/// in all but the last byte, and no superfluous bytes. The width of an integer type is not written. Keyed
/// containers are maps whose keys are strings.
///
/// `docs/internals/encoding.md` has the full format, with examples.
@_documentation(visibility: internal)
public struct WireWriter: ~Copyable, Sendable {
    /// The buffer with the bytes written so far.
    @usableFromInline package var room: WireRoom
    /// The number of containers around the value that is written next.
    @usableFromInline var depth = 0
    /// The number of `encode(to:)` calls around the value that is written next.
    @usableFromInline var calls = 0
    /// The number of elements and fields that may still be written: `hashElementsMax` or fewer in a hash. Other writers add
    /// `plainFlag`, and count the contents of byte arrays too, so that their count is a lower bound of the bytes.
    ///
    /// The count also encodes a flag, because the compiler passes a writer with one more field in a slower way.
    @usableFromInline var elementsLeft: Int

    /// True if the bytes only feed a hash. All NaNs are then written alike, and a value may write the digest of its contents in their place.
    @_documentation(visibility: internal)
    @inlinable public var isHashing: Bool { elementsLeft <= Self.hashElementsMax }
    @inlinable static var hashElementsMax: Int { overdraftBit - 1 }
    @inlinable static var plainFlag: Int { 1 << 62 }
    /// The bit that is set in `elementsLeft` of either kind of writer once it has spent more than it had.
    @inlinable static var overdraftBit: Int { 1 << 61 }

    // These are inlined because a writer that has just been returned, and is read at once, stalls the processor.

    /// Makes an empty writer.
    @inlinable @inline(__always)
    public init() { self.init(room: WireRoom()) }

    /// Makes a writer that fills lent memory first, and moves to its own if that is too small. The lent memory must
    /// outlive the writer, and no other code may use it.
    @inlinable @inline(__always)
    public init(lent memory: UnsafeMutableRawBufferPointer) { self.init(room: WireRoom(lent: memory)) }

    /// Makes a writer for hashes, of at most `elements` elements.
    init(lent memory: UnsafeMutableRawBufferPointer, hashing elements: Int) {
        self.init(room: WireRoom(lent: memory), elementsLeft: min(elements, Self.hashElementsMax))
    }

    /// Makes a writer that goes on where another one stopped.
    @inlinable @inline(__always)
    init(room: consuming WireRoom, elementsLeft: Int = plainFlag + hashElementsMax) {
        self.room = room
        self.elementsLeft = elementsLeft
    }

    /// Makes an empty writer for parts of another writer's output.
    init(nestedIn other: borrowing WireWriter) {
        self.init(room: WireRoom(), elementsLeft: other.elementsLeft)
        depth = other.depth
        calls = other.calls
    }

    /// Makes a writer that throws ``WireError/tooLarge(excess:)`` as soon as it is certain to exceed a number of bytes.
    @usableFromInline
    package init(limit: Int) {
        self.init(room: WireRoom(), elementsLeft: Self.plainFlag + min(limit, Self.hashElementsMax))
    }

    /// Calls `body` with a writer that allocates nothing for short values.
    @inlinable @inline(__always)
    package static func withTemporary<Value>(_ body: (inout WireWriter) throws -> Value) rethrows -> Value {
        try withUnsafeTemporaryAllocation(byteCount: 1024, alignment: 8) { scratch in
            var writer = WireWriter(lent: scratch)
            return try body(&writer)
        }
    }

    /// Returns the number of bytes that a value takes; fewer if it cannot be encoded.
    package static func size(of value: some Encodable) -> Int {
        withTemporary { writer in
            // The size is an estimate for a memory limit. Code that sends the value meets the error itself.
            try? writer.write(value)
            return writer.count
        }
    }

    /// The number of bytes written so far.
    @inlinable public var count: Int { room.count }

    /// A copy of the bytes written so far.
    public var bytes: [UInt8] { Array(room.filled) }

    /// Calls `body` with the bytes written so far.
    public func withBytes<R>(_ body: (UnsafeRawBufferPointer) throws -> R) rethrows -> R {
        defer { withExtendedLifetime(room.owner) {} }
        return try body(room.filled)
    }
}

// MARK: - Bytes

extension WireWriter {
    /// Appends one byte.
    @inlinable
    package mutating func writeByte(_ byte: UInt8) {
        room.reserve(1)
        room.store(byte)
    }

    /// Appends bytes as they are, without their count.
    @inlinable
    package mutating func writeRaw(_ more: UnsafeRawBufferPointer) {
        guard let start = more.baseAddress else { return }
        room.reserve(more.count)
        room.store(from: start, count: more.count)
    }

    /// Appends an integer in the width of its type, little-endian.
    @inlinable
    package mutating func writeFixed<T: FixedWidthInteger & BitwiseCopyable>(_ value: T) {
        room.reserve(MemoryLayout<T>.size)
        room.store(value)
    }

    /// Forgets everything, but keeps the memory.
    @inlinable public mutating func removeAll() { room.count = 0 }

    /// Discards all but the first `count` bytes.
    @inlinable package mutating func truncate(to count: Int) { room.count = count }
}

// MARK: - Heads of values

extension WireWriter {
    @inlinable
    package mutating func writeTag(_ tag: WireTag) { writeByte(tag.rawValue) }

    /// Appends a tag and an integer in 1 to 10 bytes.
    @inlinable
    mutating func writeHead(_ tag: WireTag, size: UInt64) {
        room.reserve(11)
        room.store(tag.rawValue)
        room.storeVarint(size)
    }

    @inlinable
    package mutating func writeHead(_ tag: WireTag, count: Int) { writeHead(tag, size: UInt64(count)) }

    /// Writes a container: its head, then whatever `contents` writes, one level deeper.
    @inlinable
    package mutating func writeContainer(
        _ tag: WireTag,
        count: Int,
        contents: (inout WireWriter) throws -> Void
    ) throws {
        try descend()
        defer { depth -= 1 }
        try spend(count)
        writeHead(tag, count: count)
        try contents(&self)
    }

    /// Counts the elements that follow; throws if they exceed the limit.
    @inlinable
    mutating func spend(_ elements: Int) throws {
        elementsLeft &-= elements
        guard elementsLeft & Self.overdraftBit == 0 else { throw Self.overdraft(elementsLeft) }
    }

    /// Counts bytes that follow in one piece; throws if they exceed the limit. In a hash, 64 of them count as one element.
    @inlinable
    mutating func spend(bytes: Int) throws { try spend(isHashing ? bytes / 64 : bytes) }

    /// Writes an element of a container, and counts all its bytes against the limit. Strings and numbers do not count themselves.
    mutating func writeCountedElement(_ write: (inout WireWriter) throws -> Void) throws {
        let start = count
        let leftBefore = elementsLeft
        try write(&self)
        // The container has counted one byte for each element.
        let counted = 1 + leftBefore - elementsLeft
        try spend(max(0, count - start - counted))
    }

    @usableFromInline
    static func overdraft(_ elementsLeft: Int) -> any Error {
        elementsLeft < 0 ? WireError.tooMany : WireError.tooLarge(excess: plainFlag - elementsLeft)
    }

    /// Notes that a container begins.
    @inlinable
    mutating func descend() throws {
        guard depth < WireLimit.depth else { throw Self.tooDeep }
        depth += 1
    }

    @usableFromInline static var tooDeep: any Error { WireError.tooDeep(limit: WireLimit.depth) }

    /// Marks the value that was written from `start` on as present, if it could be taken for nil.
    @inlinable
    mutating func markPresent(from start: Int) {
        if Self.needsMark(room.filled[start]) { insertMark(at: start) }
    }

    @usableFromInline @inline(never)
    mutating func insertMark(at start: Int) { room.insert(WireTag.some.rawValue, at: start) }

    /// True if a value that begins with this byte is marked when it is in an optional.
    @inlinable
    static func needsMark(_ first: UInt8) -> Bool {
        first == WireTag.absent.rawValue || first == WireTag.some.rawValue
    }
}
