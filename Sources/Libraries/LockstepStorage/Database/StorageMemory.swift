import Lockstep
import Synchronization

/// One database's share of the memory for all stored maps of the process. Half of that memory is the cache.
final class StorageMemory: Sendable {
    private static let totalBytes = Atomic(NodeConfiguration.usualStorageMemoryBytes)
    private static let shareCount = Atomic(0)
    /// Less memory would make tiny files, and more would only delay the checkpoints.
    private static let bufferSizes = 128 << 10...48 << 20
    private static let freeBytesPerMemtableByte = 32

    /// - Parameter totalBytes: The memory for all databases; nil to keep the former value.
    init(totalBytes: Int?) {
        if let totalBytes { Self.totalBytes.store(totalBytes, ordering: .relaxed) }
        RocksDatabase.limitCache(toBytes: Self.totalBytes.load(ordering: .relaxed) / 2)
        Self.shareCount.add(1, ordering: .relaxed)
    }

    deinit { Self.shareCount.subtract(1, ordering: .relaxed) }

    /// The size of each of three buffers: the memtable, the memtable that is being flushed, and the changes during a checkpoint.
    var bufferBytes: Int {
        let share = Self.totalBytes.load(ordering: .relaxed) / 2 / Self.shareCount.load(ordering: .relaxed)
        return min(max(share / 3, Self.bufferSizes.lowerBound), Self.bufferSizes.upperBound)
    }

    /// Returns the size at which a memtable is flushed. The node's budget of disk space sees only files, so memtables must stay within its margin.
    func memtableBytes(onDiskWithFree freeBytes: Int?) -> Int {
        guard let freeBytes else { return bufferBytes }
        let share = freeBytes / Self.freeBytesPerMemtableByte / Self.shareCount.load(ordering: .relaxed)
        return min(bufferBytes, max(share, Self.bufferSizes.lowerBound))
    }
}
