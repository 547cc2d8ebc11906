import Lockstep
import Synchronization

/// A part of the memory for all stored maps of the process, which the databases share.
///
/// RocksDB's cache of blocks has a quarter of that memory, and so have the caches of rows. The rest is for writes.
final class StorageMemory: Sendable {
    static let rowCaches = StorageMemory(oneIn: 4)
    /// The memtables that take writes. Those that are being flushed take as much again.
    static let memtables = StorageMemory(oneIn: 6)
    /// The changes during checkpoints.
    static let changes = StorageMemory(oneIn: 6)

    private static let totalBytes = Atomic(NodeConfiguration.usualStorageMemoryBytes)

    private let divisor: Int
    private let usedBytes = Atomic(0)
    private let shareCount = Atomic(0)

    private init(oneIn divisor: Int) { self.divisor = divisor }

    /// Sets the memory for all databases; nil keeps the former value.
    static func limit(toBytes bytes: Int?) {
        if let bytes { totalBytes.store(bytes, ordering: .relaxed) }
        RocksDatabase.limitCache(toBytes: totalBytes.load(ordering: .relaxed) / 4)
    }

    /// The use of one database. A busy database may take the memory that idle databases leave.
    final class Share: Sendable {
        /// Less memory would make tiny files. More would only delay the checkpoints, or take long to be freed.
        private static let sizes = 128 << 10...64 << 20

        private let memory: StorageMemory
        private let usedBytes = Atomic(0)

        init(of memory: StorageMemory) {
            self.memory = memory
            memory.shareCount.add(1, ordering: .relaxed)
        }

        deinit {
            note(using: 0)
            memory.shareCount.subtract(1, ordering: .relaxed)
        }

        func note(using bytes: Int) {
            memory.usedBytes.add(bytes - usedBytes.exchange(bytes, ordering: .relaxed), ordering: .relaxed)
        }

        /// Notes the present use, and returns the most that the database may use.
        ///
        /// - Parameter bound: A further limit for all databases together.
        func limit(using bytes: Int, bound: Int = .max) -> Int {
            note(using: bytes)
            let all = min(totalBytes.load(ordering: .relaxed) / memory.divisor, bound)
            let unused = all - memory.usedBytes.load(ordering: .relaxed) + bytes
            let assured = all / 2 / memory.shareCount.load(ordering: .relaxed)
            return min(max(unused, assured, Self.sizes.lowerBound), Self.sizes.upperBound)
        }
    }
}
