import LockstepFabric
import Synchronization

/// A buffer of another member of this host, mapped for reading.
final class MappedBuffer: Sendable {
    /// The incarnation of the buffer's owner.
    let owner: UInt64
    /// The offset of the word in which this node releases the buffer's messages.
    let word: Int
    /// The view in which the buffer was offered.
    let view: UInt64
    private let block: SharedMemoryBlock
    private let region: SharedMemoryRegion
    /// The last view whose descriptors may name the buffer; nil while its owner uses it.
    private let lastView = Mutex<UInt64?>(nil)

    /// A message that this node reads. It is released with the last reference.
    private final class Reading {
        let buffer: MappedBuffer
        let message: UInt64

        init(_ buffer: MappedBuffer, _ message: UInt64) {
            self.buffer = buffer
            self.message = message
        }

        deinit {
            // The word of a retired buffer may belong to another one.
            buffer.lastView.withLock { if $0 == nil { buffer.region.region.storeReleasing(message, at: buffer.word) } }
        }
    }

    init(
        _ block: SharedMemoryBlock, of owner: UInt64, in view: UInt64, releasingAt word: Int,
        of region: SharedMemoryRegion
    ) {
        self.block = block
        self.owner = owner
        self.view = view
        self.word = word
        self.region = region
    }

    /// Returns the bytes of a message; nil if they are not within the buffer.
    func read(_ descriptor: BulkDescriptor) -> SharedBytes? {
        guard descriptor.range.upperBound <= block.size else { return nil }
        return block.withBytes(descriptor.range) {
            SharedBytes(buffer: $0, owner: Reading(self, descriptor.id), isPooled: true)
        }
    }

    /// Notes that no descriptor of a later view names the buffer.
    func retire(after view: UInt64) { lastView.withLock { $0 = min($0 ?? view, view) } }

    /// Returns true if a descriptor of a view or of a later one may name the buffer.
    func isNeeded(from view: UInt64) -> Bool {
        guard let last = lastView.withLock({ $0 }) else { return true }
        return last >= view
    }
}
