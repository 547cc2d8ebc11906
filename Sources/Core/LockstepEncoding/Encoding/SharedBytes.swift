import Glibc

/// Bytes that no longer change, with the object that keeps their memory.
///
/// `@unchecked Sendable`: the memory is only read.
package struct SharedBytes: @unchecked Sendable {
    /// Valid as long as ``owner`` lives.
    package let buffer: UnsafeRawBufferPointer
    package let owner: AnyObject?
    /// True if the memory belongs to some node's pool, which waits for its return.
    package var isPooled = false

    package init(buffer: UnsafeRawBufferPointer, owner: AnyObject?, isPooled: Bool = false) {
        self.buffer = buffer
        self.owner = owner
        self.isPooled = isPooled
    }

    package var count: Int { buffer.count }

    package func withUnsafeBytes<Value, Failure>(_ body: (UnsafeRawBufferPointer) throws(Failure) -> Value)
        throws(Failure)
        -> Value
    {
        defer { withExtendedLifetime(owner) {} }
        return try body(buffer)
    }

    package subscript(range: Range<Int>) -> SharedBytes {
        SharedBytes(buffer: UnsafeRawBufferPointer(rebasing: buffer[range]), owner: owner, isPooled: isPooled)
    }

    /// Returns the offsets of other bytes among these; nil if they lie elsewhere.
    package func range(of part: UnsafeRawBufferPointer) -> Range<Int>? {
        let start = Int(bitPattern: part.baseAddress) &- Int(bitPattern: buffer.baseAddress)
        return start >= 0 && start <= count - part.count ? start..<start + part.count : nil
    }
}

extension SharedBytes {
    /// Takes the filled bytes of a buffer that has memory of its own.
    package init(_ room: WireRoom) { self.init(buffer: room.filled, owner: room.owner) }

    init(copying bytes: UnsafeRawBufferPointer) {
        var writer = WireWriter()
        writer.writeRaw(bytes)
        self.init(writer.room)
    }
}

/// Zeroed memory of this process, which takes room only where it is written.
///
/// `@unchecked Sendable`: one thread fills the memory before any other reads it.
package final class ZeroedMemory: @unchecked Sendable {
    package let buffer: UnsafeMutableRawBufferPointer

    /// Returns nil if the process has no more memory.
    package init?(count: Int) {
        guard let start = calloc(max(count, 1), 1) else { return nil }
        buffer = UnsafeMutableRawBufferPointer(start: start, count: count)
        LargeMemory.prepare(buffer)
    }

    deinit { free(buffer.baseAddress) }

    package var bytes: SharedBytes { SharedBytes(buffer: UnsafeRawBufferPointer(buffer), owner: self) }
}
