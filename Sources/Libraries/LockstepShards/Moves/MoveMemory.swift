/// The memory that a node needs while one entry moves to another shard. All replicas of both shards need it at once.
enum MoveMemory {
    /// The bytes that a node has even at its memory limit, which leaves a fifth of a container free.
    static let negligibleBytes = 16 << 20
    /// The encoding at the source, the pieces at the target, the joined pieces, the decoded entry, and their snapshots and log records.
    /// The most that was measured is 7.3.
    private static let copies = 8
    /// The memory that a decoded element of a collection takes beside its bytes, roughly.
    private static let elementBytes = 64

    /// Encodes an entry, decodes it again, and returns the memory that its move needs.
    ///
    /// - Throws: `overloaded` if that is more than `spareBytes`. The encoding stops early then.
    static func measure(
        within spareBytes: Int, write: (inout WireWriter) throws -> Void, read: (inout WireReader) throws -> Void
    ) throws -> Int {
        let limit = max(spareBytes, negligibleBytes)
        var writer = WireWriter(limit: limit / copies)
        do { try write(&writer) } catch WireError.tooLarge { throw refusal(needing: nil, spareBytes: spareBytes) }
        let elements = limit < .max ? try writer.withBytes(countElements) : 0
        let memory = copies * writer.count + elementBytes * elements
        guard memory <= limit else { throw refusal(needing: memory, spareBytes: spareBytes) }
        try writer.withBytes { bytes in
            var reader = WireReader(bytes)
            try read(&reader)
        }
        return memory
    }

    /// Returns the number of the values in an encoding, with those inside other values.
    static func countElements(in bytes: UnsafeRawBufferPointer) throws -> Int {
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

    /// Returns the error for a move that does not fit into a member's memory.
    ///
    /// - Parameter bytes: The memory that the move needs; nil if the entry was too large to be measured.
    static func refusal(needing bytes: Int?, spareBytes: Int) -> LockstepError {
        let need = bytes.map { "about \($0 >> 20) MiB" } ?? "at least \(copies) times the size of that value"
        return LockstepError(
            .overloaded,
            """
            The resize needs \(need) in memory, and a member is only \(spareBytes >> 20) MiB below its memory \
            limit. Split the value, remove other data, or raise `memoryLimitBytes`.
            """)
    }
}
