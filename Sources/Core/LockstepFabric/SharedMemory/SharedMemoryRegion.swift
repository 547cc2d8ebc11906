import CLockstep
import Glibc
import Synchronization

/// A sealed memfd, mapped for writing by its owner only, from which views take their memory.
///
/// The memory is freed when the last process that holds it is gone, however it ends.
package final class SharedMemoryRegion: Sendable {
    package let region: Region
    /// The descriptor passed to peers, which can map it for reading only.
    package let descriptor: Int32
    /// The offset that the first allocation of every region has.
    package static let firstAllocation = SharedMemoryLayout.arenaOffset
    /// This node's number of pollers: a power of two up to ``PollerPartition/count``.
    package let pollers: Int
    /// The NUMA node of each poller that has one.
    private let homes: [Int: Int]
    /// The sockets of each thread, by the number of its channel.
    private let sockets = FabricChannel.all(pollers: PollerPartition.count).map { _ in LazySockets() }
    private let arena: Mutex<Arena>
    private let backedBytes = Atomic<Int>(0)
    private static let backedBytesOfAll = Atomic<Int>(0)

    private final class LazySockets: Sendable { let reference = AtomicLazyReference<FabricSockets>() }

    /// The bytes that allocations in the regions of this process have backed with memory.
    package static var backedBytesOfProcess: Int { backedBytesOfAll.load(ordering: .relaxed) }

    /// The bytes that are allocated.
    package var usedBytes: Int { arena.withLock { $0.usedBytes } }

    /// Makes a region of a fixed size. Memory is taken only as the arena is used.
    ///
    /// - Parameter homes: The NUMA node of each poller that has one, by the poller's index.
    package init(name: String, size: Int, pollers: Int = 1, homes: [Int: Int] = [:]) throws(FabricError) {
        precondition(
            Self.isPollerCount(pollers), "a node has as many pollers as a power of two, up to PollerPartition.count")
        self.pollers = pollers
        self.homes = homes
        arena = Mutex(Arena(size: size, start: SharedMemoryLayout.arenaOffset))
        var descriptor: Int32 = -1
        var base: UnsafeMutableRawPointer?
        let result = lockstep_region_create(name, size, &descriptor, &base)
        guard result == 0, let base else {
            throw .system(
                "A shared memory region of \(size) bytes cannot be made", -result,
                mend: "Raise this process's limits on memory, file size and open files, or lower `regionBytes`."
            )
        }
        self.descriptor = descriptor
        region = Region(base: base, size: size)
        try back(0..<SharedMemoryLayout.arenaOffset)
        region.store(SharedMemoryLayout.version, at: SharedMemoryLayout.versionOffset)
        region.store(UInt64(pollers), at: SharedMemoryLayout.pollersOffset)
        region.store(lockstep_process_namespace(), at: SharedMemoryLayout.namespaceOffset)
        region.storeReleasing(SharedMemoryLayout.magic, at: SharedMemoryLayout.magicOffset)
    }

    deinit {
        region.peerRegion.unmap()
        close(descriptor)
        Self.backedBytesOfAll.subtract(backedBytes.load(ordering: .relaxed), ordering: .relaxed)
    }

    /// Returns true if `count` is a valid number of pollers.
    package static func isPollerCount(_ count: Int) -> Bool {
        (1...PollerPartition.count).contains(count) && count.nonzeroBitCount == 1
    }

    /// Returns the waker with which other threads wake the thread that serves a channel.
    package func waker(of channel: FabricChannel = .polling) -> FabricWaker {
        let channel = channel.thread(pollers: pollers)
        return FabricWaker(
            parked: region.futexWord(channel.parkedOffset),
            word: region.futexWord(channel.ownWakeOffset),
            channel: channel,
            region: self
        )
    }

    /// Returns the sockets of the thread that serves a channel. The first call for a thread creates them with `make`.
    package func sockets(of channel: FabricChannel, make: () throws(FabricError) -> FabricSockets) throws(FabricError)
        -> FabricSockets
    {
        if let existing = existingSockets(of: channel) { return existing }
        return sockets[channel.thread(pollers: pollers).number].reference.storeIfNil(try make())
    }

    /// Returns the sockets of the thread that serves a channel; nil if that thread has never had a socket.
    func existingSockets(of channel: FabricChannel) -> FabricSockets? {
        sockets[channel.thread(pollers: pollers).number].reference.load()
    }

    /// Takes zeroed memory from the arena: its offset, aligned to 64 bytes.
    ///
    /// - Parameters:
    ///   - backing: The number of bytes that are backed with memory at once; nil for all. The rest must be backed before it is used
    ///     (``back(_:)``).
    ///   - numaNode: The NUMA node for the memory.
    package func allocate(
        _ count: Int, backing: Int? = nil, onNUMANode numaNode: Int? = nil
    ) throws(FabricError) -> Int {
        try arena.withLock { arena throws(FabricError) in
            var changed = arena
            guard let (bytes, newExtents) = changed.allocate(count, on: numaNode) else {
                throw FabricError(
                    """
                    The node's memory region of \(region.size) bytes is used up. Raise `regionBytes`, or host fewer \
                    groups.
                    """,
                    isConfiguration: true
                )
            }
            if let numaNode, !newExtents.isEmpty { try region.prefer(numaNode: numaNode, for: newExtents) }
            let backed = bytes.prefix(backing ?? bytes.count)
            try back(backed)
            arena = changed
            backedBytes.add(backed.count, ordering: .relaxed)
            Self.backedBytesOfAll.add(backed.count, ordering: .relaxed)
            return bytes.lowerBound
        }
    }

    /// Returns the NUMA node of the thread that serves a channel; nil if the thread has none.
    func numaNode(of channel: FabricChannel) -> Int? { channel.thread(pollers: pollers).poller.flatMap { homes[$0] } }

    /// The NUMA node in whose memory an offset lies, as the kernel says; nil if it does not say.
    package func numaNode(at offset: Int) -> Int? {
        let node = lockstep_numa_node_of(region.base + offset)
        return node >= 0 ? Int(node) : nil
    }

    /// Backs a range with memory now, so that lack of it is an error here and not a bus error later.
    package func back(_ range: Range<Int>) throws(FabricError) {
        let result = lockstep_region_reserve(descriptor, range.lowerBound, range.count)
        guard result == 0 else {
            throw .system(
                "\(range.count) bytes of shared memory cannot be allocated", -result,
                mend: "Free memory on this host, or raise the memory limit of its control group."
            )
        }
    }
}
