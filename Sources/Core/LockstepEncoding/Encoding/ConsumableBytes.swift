import Glibc

/// A long encoding that is collected in pieces, and read once. It grows without a second copy, and the pages of a collection go back
/// to the kernel while that collection is decoded. So the bytes and the decoded value together take little more memory than the larger of them.
///
/// `@unchecked Sendable`: one thread at a time fills and reads the bytes.
package final class ConsumableBytes: @unchecked Sendable {
    private var memory = UnsafeMutableRawBufferPointer(start: nil, count: 0)
    package private(set) var count = 0

    package init() {}

    deinit { free(memory.baseAddress) }

    package func append(_ bytes: UnsafeRawBufferPointer) throws {
        if count + bytes.count > memory.count {
            // `realloc` moves the pages of a large block, and does not copy them.
            let capacity = 2 * count + bytes.count
            guard let start = realloc(memory.baseAddress, capacity) else {
                throw LockstepError(.overloaded, "This host has no memory for a value of \(count) bytes. Add memory.")
            }
            memory = UnsafeMutableRawBufferPointer(start: start, count: capacity)
        }
        UnsafeMutableRawBufferPointer(rebasing: memory[count...]).copyMemory(from: bytes)
        count += bytes.count
    }

    /// Lends a reader. The bytes of the values that it decodes must not be read again; skipped bytes stay as they are.
    package func withReader<Value>(_ body: (inout WireReader) throws -> Value) rethrows -> Value {
        var reader = WireReader(UnsafeRawBufferPointer(rebasing: memory[..<count]))
        reader.consumesInput = true
        return try withExtendedLifetime(self) { try body(&reader) }
    }
}

extension WireReader {
    /// The fewest bytes that are worth a system call.
    private static let consumedBytesMin = 1 << 20

    /// Frees the whole pages from `start` to the reader's offset if they are ``ConsumableBytes``, and then advances `start`.
    func consume(from start: inout Int) {
        // An `init(from:)` may decode its value twice.
        guard consumesInput, calls == 0, offset - start >= Self.consumedBytesMin else { return }
        let page = Int(getpagesize())
        let first = (Int(bitPattern: base + start) + page - 1) / page * page
        let end = Int(bitPattern: base + offset) / page * page
        madvise(UnsafeMutableRawPointer(bitPattern: first), end - first, MADV_DONTNEED)
        start = end - Int(bitPattern: base)
    }

    /// Reads a key, whose bytes are needed again for the check of the order.
    mutating func keepingInput<Key>(_ read: (inout WireReader) throws -> Key) rethrows -> Key {
        let consumed = exchange(&consumesInput, with: false)
        defer { consumesInput = consumed }
        return try read(&self)
    }
}
