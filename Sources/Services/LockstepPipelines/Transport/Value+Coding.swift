import Glibc
import Lockstep

extension Value {
    /// Returns a value with a copy of some pieces of memory, or a failure if there is no room for it.
    package init(copying parts: [UnsafeRawBufferPointer]) {
        let count = parts.reduce(0) { $0 + $1.count }
        guard count > Self.inlineBytesMax else {
            self = .bytes(parts.reduce(into: []) { $0.append(contentsOf: $1) })
            return
        }
        do {
            guard count <= Self.bytesMax else {
                throw PipelineError(
                    .invalid, "A value has \(count) bytes; the limit is \(Self.bytesMax). Pass it in several requests.")
            }
            var writer = try BufferPool.Writer(count: count)
            for part in parts { writer.append(part) }
            self = writer.finish().map(Value.buffer) ?? .failure(.noRoom(for: count, errno: errno))
        } catch {
            self = .failure(error as? PipelineError ?? .noRoom(for: count, errno: errno))
        }
    }

    init(encoding value: some Encodable) throws {
        var writer = WireWriter()
        try writer.write(value)
        self = writer.withBytes { Value(copying: [$0]) }
    }

    func decode<Decoded: Decodable>() throws -> Decoded {
        switch self {
        case .bytes(let bytes): return try WireReader.value(in: bytes)
        case .buffer(let buffer):
            let mapping = try SharedBuffer.Mapping(buffer)
            defer { withExtendedLifetime(mapping) {} }
            return try WireReader.value(in: UnsafeRawBufferPointer(mapping.memory))
        case .failure(let error): throw error
        case .kept, .lost: throw PipelineError.misplaced
        }
    }
}
