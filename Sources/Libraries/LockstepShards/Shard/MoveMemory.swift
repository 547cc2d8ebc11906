/// The memory that a node needs while one entry moves to another shard. All replicas of both shards need it at once.
enum MoveMemory {
    /// The bytes that a node has even at its memory limit, which leaves a fifth of a container free. A resize may be the way out.
    static let negligibleBytes = 16 << 20
    /// The encoding at the source, the pieces at the target, the joined pieces, the decoded entry, and a snapshot of the pieces.
    private static let copies = 5
    /// The memory that a decoded element of a collection takes beside its bytes, roughly.
    private static let elementBytes = 64

    /// Encodes an entry, and returns its bytes with the memory that its move needs.
    ///
    /// - Throws: `overloaded` if that is more than `spareBytes`. The encoding stops early then.
    static func encode(within spareBytes: Int, _ write: (inout WireWriter) throws -> Void) throws -> (
        bytes: [UInt8], memory: Int
    ) {
        let limit = max(spareBytes, negligibleBytes)
        var writer = WireWriter(limit: limit / copies)
        do { try write(&writer) } catch WireError.tooLarge { throw refusal(spareBytes: spareBytes) }
        let memory = try copies * writer.count + elementBytes * writer.withBytes(countElements)
        guard memory <= limit else { throw refusal(spareBytes: spareBytes) }
        return (writer.bytes, memory)
    }

    private static func countElements(in bytes: UnsafeRawBufferPointer) throws -> Int {
        var reader = WireReader(bytes)
        var elements = 0
        while reader.left > 0 {
            switch try reader.readHead() {
            case .string(let count), .bytes(let count): _ = try reader.readRaw(count)
            default: break
            }
            elements += 1
        }
        return elements
    }

    static func refusal(spareBytes: Int) -> LockstepError {
        LockstepError(
            .overloaded,
            """
            Moving it takes at least \(copies) times its size in memory, and a member is only \(spareBytes >> 20) MiB below its memory \
            limit. Split the value, remove other data, or raise `memoryLimitBytes`.
            """)
    }
}
