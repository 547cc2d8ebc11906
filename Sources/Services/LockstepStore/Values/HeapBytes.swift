import LockstepShards
import Synchronization

/// Immutable bytes in one allocation, which has 8 bytes less overhead than an array's.
///
/// A word after many bytes keeps their hash, because a map hashes an entry before and after each change.
struct HeapBytes: @unchecked Sendable {
    // Unchecked: nothing changes the bytes after the initializer.
    private let buffer: ManagedBuffer<Int, UInt8>

    /// Creates `count` bytes, all of which `fill` must write.
    init(count: Int, fill: (UnsafeMutableRawBufferPointer) -> Void) {
        let keepsHash = count >= WireWriter.hashedBytesMin
        buffer = ManagedBuffer.create(minimumCapacity: keepsHash ? Self.hashOffset(after: count) + 8 : count) { _ in
            count
        }
        buffer.withUnsafeMutablePointerToElements { fill(UnsafeMutableRawBufferPointer(start: $0, count: count)) }
        if keepsHash { withHashWord { $0.initialize(to: Atomic(0)) } }
    }

    init(copying bytes: UnsafeRawBufferPointer) { self.init(count: bytes.count) { $0.copyMemory(from: bytes) } }

    var count: Int { buffer.withUnsafeMutablePointerToHeader { $0.pointee } }

    private static func hashOffset(after count: Int) -> Int { (count + 7) & ~7 }

    /// Calls `body` with the word of the hash, which is 0 until the hash is needed.
    private func withHashWord<Value>(_ body: (UnsafeMutablePointer<Atomic<UInt64>>) -> Value) -> Value {
        buffer.withUnsafeMutablePointers { count, bytes in
            let word = UnsafeMutableRawPointer(bytes + Self.hashOffset(after: count.pointee))
            return body(word.assumingMemoryBound(to: Atomic<UInt64>.self))
        }
    }

    private var keptHash: UInt64 {
        withHashWord { word in
            if case let kept = word.pointee.load(ordering: .relaxed), kept != 0 { return kept }
            let hash = withBytes { StableHash.of($0) }
            word.pointee.store(hash, ordering: .relaxed)
            return hash
        }
    }

    @inline(__always)
    func withBytes<Value>(_ body: (UnsafeRawBufferPointer) throws -> Value) rethrows -> Value {
        try buffer.withUnsafeMutablePointers { try body(UnsafeRawBufferPointer(start: $1, count: $0.pointee)) }
    }
}

extension HeapBytes: Codable, WireCodable {
    init(wire reader: inout WireReader) throws { self = try reader.readBytes(Self.init(copying:)) }

    func write(to writer: inout WireWriter) throws { try withBytes { try writer.write(bytes: $0) { keptHash } } }

    init(from decoder: any Decoder) throws { self = try ByteString(from: decoder).onHeap }

    func encode(to encoder: any Encoder) throws { try ByteString(self).encode(to: encoder) }
}
