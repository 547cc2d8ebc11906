import LockstepFabric

/// A part of a state on its way from one replica to another.
@Wire
package struct StateChunk: Codable, Sendable {
    /// The chunk's index in its state, from 0.
    let number: UInt64
    /// The chunk's size in bytes, whether it travels in a slot of memory or in `bytes`.
    let size: Int
    /// The bytes, if chunks travel in messages.
    let bytes: [UInt8]
    /// True if the next chunk must be appended to this one before either can be read.
    let goesOn: Bool
    /// True if no other chunk follows.
    let isLast: Bool
    /// The fraction of the state that has been sent.
    let progress: Double

    /// The way by which the chunks of one state travel.
    package enum Way: Codable, Sendable {
        case messages
        /// In the ``Slots/large`` slots of the memory that comes with the announcement.
        case sharedMemory
        /// By RDMA, from the sender's ``Slots/large`` slots into those of the receiver.
        case window(VerbsWindow.Endpoint)
    }

    /// The slots in which chunks travel, used in rotation: parts of a buffer, or messages.
    package struct Slots: Sendable {
        let count: Int
        let size: Int

        package init(count: Int, size: Int) {
            self.count = count
            self.size = size
        }

        /// The slots for states that take more than a message or two.
        static let large = Slots(count: 8, size: 1 << 20)
        /// The limits of messages in flight: their number, and the bytes in each.
        static let messages = Slots(count: 16, size: 32 << 10)

        var bytes: Int { count * size }

        /// Returns the byte range of a chunk.
        func range(of number: UInt64, _ size: Int) -> Range<Int> {
            let start = Int(number % UInt64(count)) * self.size
            return start..<start + size
        }
    }
}

/// One node's memory with the ``StateChunk/Slots/large`` slots of a transfer.
enum ChunkMemory: Sendable {
    /// Both nodes map the block.
    case shared(SharedMemoryBlock)
    case window(VerbsWindow)

    /// The nanoseconds between two looks at a window, whose writes wake no thread. A chunk takes about as long at 100 Gb/s.
    static let lookPause: Int64 = 100_000

    var block: SharedMemoryBlock {
        switch self {
        case .shared(let block): block
        case .window(let window): window.block
        }
    }
}

/// The reason why a state transfer ends early, though the next part of the state could be read.
enum StateInterruption: Error, CustomStringConvertible {
    /// The sender or the receiver of the state is no longer a member.
    case isGone
    /// The RDMA connection of this transfer has failed.
    case windowFailed
    /// The sender cannot encode the state, and will not be able to.
    case cannotBeGiven(String)
    /// The disk does not take the state.
    case cannotBeStored(any Error)
    /// The receiver needs no more of the state.
    case isNotWanted
    /// The sender cannot give the state now, and may be asked again.
    case isNotReady
    /// This node is out of the cluster.
    case hasEnded

    var description: String {
        switch self {
        case .isGone: "The state's sender or receiver has left the view. The transfer begins again with another member."
        case .windowFailed: "The RDMA connection for the state has failed. The receiver asks again."
        case .cannotBeGiven(let reason): reason
        case .cannotBeStored(let error): "\(error)"
        case .isNotWanted: "The receiver needs no more of the state."
        case .isNotReady: "The sender is not ready to give the state. The receiver asks again."
        case .hasEnded: "This node is out of the cluster."
        }
    }
}
