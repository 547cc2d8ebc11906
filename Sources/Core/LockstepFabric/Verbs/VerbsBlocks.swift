import CLockstep
import DequeModule
import Synchronization

/// The blocks of large messages to and from one peer. They have a connection of their own, so that no small update waits behind them.
///
/// Each block is one waking write. Its completion at the receiver says that all its bytes are in memory, also under relaxed ordering.
final class VerbsBlocks: BlockChannel {
    private let queue: VerbsSendQueue
    private let port: VerbsPort
    /// The buffers of the writes that have not completed, oldest first. The device may read them until then.
    private var sources: Deque<PinnedBuffer> = []
    private(set) var arrived: UInt64 = 0
    var exposures: [BlockExposure] = []

    init(_ memory: VerbsMemory) {
        queue = VerbsSendQueue(memory.blockConnection, of: memory)
        port = memory.port
    }

    var pinner: any BufferPinner { port }

    var written: UInt64 { queue.posted }

    func write(_ bytes: UnsafeRawBufferPointer, of buffer: PinnedBuffer, to target: RemoteAddress) -> Bool {
        guard queue.makeRoom() else { return false }
        sources.append(buffer)
        queue.post(bytes, key: buffer.localKey, to: target, waking: true)
        return true
    }

    func poll() {
        if !exposures.isEmpty { arrived += UInt64(queue.connection.takeWakes()) }
        guard !sources.isEmpty else { return }
        queue.takeCompletions()
        sources.removeFirst(sources.count - Int(queue.posted - queue.completed))
    }

    /// Lets the next block wake the thread. Returns false if a write may yet fail, which the thread must notice.
    func prepareToPark() -> Bool {
        if !exposures.isEmpty, queue.connection.arm() { poll() }
        return queue.isIdle
    }

    /// Stops all writes in both directions.
    func fence() { queue.connection.fence() }
}

extension VerbsPort: BufferPinner {
    /// Keeps a block mapped, and counts its bytes as locked, for as long as it is registered.
    private final class LockedBlock {
        private let block: SharedMemoryBlock
        private let counters: VerbsCounters
        /// The bytes of all blocks of the port, with this block.
        let total: Int

        init(_ block: SharedMemoryBlock, _ counters: VerbsCounters) {
            self.block = block
            self.counters = counters
            total = counters.bufferBytes.add(block.size, ordering: .relaxed).newValue
        }

        deinit { counters.bufferBytes.subtract(block.size, ordering: .relaxed) }
    }

    package func pin(_ block: SharedMemoryBlock) -> PinnedBuffer? {
        let locked = LockedBlock(block, counters)
        do throws(FabricError) {
            // A buffer can be copied instead, but a peer cannot connect without its rings.
            if let reserve = settings.ringReserveBytes, lockstep_memory_may_lock(locked.total + reserve) != 0 {
                throw FabricError(
                    "This process may not lock \((locked.total + reserve) >> 20) MiB. Raise the limit with `ulimit -l unlimited`."
                )
            }
            let (registration, keys) = try VerbsHandle.memory(
                block.bytesToWrite(0..<block.size), of: locked, in: domain, for: .unorderedWrites)
            counters.addRegistration()
            return PinnedBuffer(
                by: self, localKey: keys.local, remoteKey: keys.remote,
                registration: monitor.releasingOnOwnThread(registration))
        } catch {
            monitor.reportOnce(pinFailure: error.description)
            return nil
        }
    }
}
