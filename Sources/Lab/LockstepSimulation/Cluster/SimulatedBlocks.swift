import LockstepFabric
import Synchronization

/// The RDMA device of a simulated process, as far as the buffers of large messages need one.
final class SimulatedPinner: BufferPinner {
    private final class Registration: Sendable {
        let block: SharedMemoryBlock

        init(_ block: SharedMemoryBlock) { self.block = block }
    }

    private struct Entry {
        weak var registration: Registration?
    }

    /// One in so many buffers cannot be locked, so that its blocks travel in slots.
    private static let failureStep = 5

    /// Each registration, at the index that is its key.
    private let entries = Mutex<[Entry]>([])

    func pin(_ block: SharedMemoryBlock) -> PinnedBuffer? {
        let registration = Registration(block)
        let count = entries.withLock { entries in
            entries.append(Entry(registration: registration))
            return entries.count
        }
        guard !count.isMultiple(of: Self.failureStep) else { return nil }
        return PinnedBuffer(by: self, localKey: 0, remoteKey: UInt32(count - 1), registration: registration)
    }

    /// Stores a peer's bytes. Returns false, as a device would refuse the write, unless they lie within a registered buffer.
    func place(_ bytes: UnsafeRawBufferPointer, at target: RemoteAddress) -> Bool {
        guard let block = entries.withLock({ $0[Int(target.key)].registration?.block }),
            case let start = Int(target.address) - Int(bitPattern: block.bytesToWrite(0..<0).baseAddress),
            start >= 0, start + bytes.count <= block.size
        else { return false }
        block.bytesToWrite(start..<start + bytes.count).copyMemory(from: bytes)
        return true
    }
}

/// One end of the ``BlockChannel`` between two simulated processes. A block may arrive long after the pushes that follow it.
final class SimulatedBlocks: BlockChannel {
    private unowned let channel: ClusterChannel
    private unowned let process: ClusterProcess
    private(set) var written: UInt64 = 0
    private(set) var arrived: UInt64 = 0
    var exposures: [BlockExposure] = []

    init(of process: ClusterProcess, over channel: ClusterChannel) {
        self.process = process
        self.channel = channel
    }

    var pinner: any BufferPinner { process.pinner }

    func write(_ bytes: UnsafeRawBufferPointer, of buffer: PinnedBuffer, to target: RemoteAddress) -> Bool {
        written += 1
        // Like a device, the channel reads the bytes only when it sends them.
        channel.post(from: process) { receiver in withExtendedLifetime(buffer) { receiver.take(bytes, at: target) } }
        return true
    }

    private func take(_ bytes: UnsafeRawBufferPointer, at target: RemoteAddress) {
        guard !exposures.isEmpty, process.pinner.place(bytes, at: target) else {
            return process.world.report(
                Violation(.integrity, "A block is written into a buffer that \(process.name) has let go of."))
        }
        arrived += 1
        process.ring(Doorbell.all, waking: true)
    }
}
