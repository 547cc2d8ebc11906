/// Writes blocks from this node's buffers directly into the buffers of one peer, so that no thread copies them. Only the first poller uses it.
///
/// Blocks and pushes have no order among each other. A push names the number of blocks that were ``written`` before it, and the receiver waits
/// until as many have ``arrived``.
package protocol BlockChannel: AnyObject {
    /// Pins the buffers that this channel reads and writes.
    var pinner: any BufferPinner { get }

    /// The number of blocks that this node has written.
    var written: UInt64 { get }

    /// The number of the peer's blocks that are wholly in memory, as of the fabric's last poll. A block that arrives wakes the poller.
    var arrived: UInt64 { get }

    /// The buffers that the peer may write. The channel keeps them until they are removed, or until no write can arrive any more.
    var exposures: [BlockExposure] { get set }

    /// Writes bytes of a pinned buffer to the peer. Returns false, and writes nothing, if the channel has no room at present.
    func write(_ bytes: UnsafeRawBufferPointer, of buffer: PinnedBuffer, to target: RemoteAddress) -> Bool
}

/// A buffer whose address a peer was given for one message.
package struct BlockExposure {
    package let message: UInt64
    package let view: UInt64
    /// Keeps the buffer pinned, and keeps it from being used for another message.
    package let owner: any Sendable

    package init(message: UInt64, view: UInt64, owner: any Sendable) {
        self.message = message
        self.view = view
        self.owner = owner
    }
}

/// A device that buffers are registered with.
package protocol BufferPinner: AnyObject, Sendable {
    /// Lets the device read a block, and lets all peers write it. The call blocks while the pages are pinned.
    ///
    /// - Returns: Nil if the memory cannot be locked.
    func pin(_ block: SharedMemoryBlock) -> PinnedBuffer?
}

/// A buffer's registration with a device, which ends with the last reference.
package final class PinnedBuffer: Sendable {
    let localKey: UInt32
    private let remoteKey: UInt32
    private let registration: any AnyObject & Sendable
    private weak let pinner: (any BufferPinner)?

    /// - Parameter registration: Keeps the buffer mapped and registered.
    package init(
        by pinner: any BufferPinner, localKey: UInt32, remoteKey: UInt32, registration: any AnyObject & Sendable
    ) {
        self.pinner = pinner
        self.localKey = localKey
        self.remoteKey = remoteKey
        self.registration = registration
    }

    /// Returns true if a device has made this registration. A device that was opened again knows none of its earlier registrations.
    package func isPinned(by pinner: any BufferPinner) -> Bool { self.pinner === pinner }

    /// Returns the location at which a peer writes some bytes of the buffer.
    package func target(of bytes: UnsafeRawBufferPointer) -> RemoteAddress {
        RemoteAddress(address: UInt64(UInt(bitPattern: bytes.baseAddress)), key: remoteKey)
    }
}

/// A location in another node's memory, with the key that allows writes to it.
package struct RemoteAddress: Sendable, Equatable {
    package let address: UInt64
    package let key: UInt32

    package init(address: UInt64, key: UInt32) {
        self.address = address
        self.key = key
    }

    /// Returns the location some bytes further on. The peer's device refuses a write outside of its buffer.
    package func advanced(by count: Int) -> RemoteAddress { RemoteAddress(address: address &+ UInt64(count), key: key) }
}
