import LockstepShards

/// Immutable bytes in one allocation, which has 8 bytes less overhead than an array's.
struct HeapBytes: @unchecked Sendable {
    // Unchecked: nothing changes the buffer after the initializer.
    private let buffer: ManagedBuffer<Int, UInt8>

    /// Creates `count` bytes, all of which `fill` must write.
    init(count: Int, fill: (UnsafeMutableRawBufferPointer) -> Void) {
        buffer = ManagedBuffer.create(minimumCapacity: count) { _ in count }
        buffer.withUnsafeMutablePointerToElements { fill(UnsafeMutableRawBufferPointer(start: $0, count: count)) }
    }

    init(copying bytes: UnsafeRawBufferPointer) { self.init(count: bytes.count) { $0.copyMemory(from: bytes) } }

    var count: Int { buffer.withUnsafeMutablePointerToHeader { $0.pointee } }

    @inline(__always)
    func withBytes<Value>(_ body: (UnsafeRawBufferPointer) throws -> Value) rethrows -> Value {
        try buffer.withUnsafeMutablePointers { try body(UnsafeRawBufferPointer(start: $1, count: $0.pointee)) }
    }
}

extension HeapBytes: Codable, WireCodable {
    init(wire reader: inout WireReader) throws { self = try reader.readBytes(Self.init(copying:)) }

    func write(to writer: inout WireWriter) throws { try withBytes { try writer.write(bytes: $0) } }

    init(from decoder: any Decoder) throws { self = try ByteString(from: decoder).onHeap }

    func encode(to encoder: any Encoder) throws { try ByteString(self).encode(to: encoder) }
}
