import CLockstep

/// The location of the fabric's own words in a region; the arena for everything else comes behind them.
enum SharedMemoryLayout {
    /// "LOCKSTEP" in little-endian ASCII.
    static let magic: UInt64 = 0x5045_5453_4B43_4F4C
    /// Raised whenever the meaning of any byte in a region changes.
    static let version: UInt64 = 9

    static let magicOffset = 0
    static let versionOffset = 8
    /// The owner's PID namespace, in which the thread ID in the life words is valid.
    static let namespaceOffset = 16
    /// The offset of the owner's number of pollers.
    static let pollersOffset = 24
    /// A `lockstep_life`: words by which each peer sees whether the owner lives.
    static let lifeOffset = 1024
    static func lifeOffset(for peer: Peer) -> Int { lifeOffset + lockstep_life_word_offset(peer.index) }

    static let arenaOffset =
        FabricChannel.all(pollers: PollerPartition.count).map { $0.offset + FabricChannel.size }.max() ?? 0
}

/// A user of the fabric on a node. Each channel has its own words for parking and waking, and its own doorbells.
package struct FabricChannel: Hashable, Sendable, CustomStringConvertible {
    /// The channel's index within its node.
    package let number: Int

    /// The first poller, which moves messages.
    package static let polling = FabricChannel(number: 0)
    /// The channel of the membership thread, which also wakes up when a peer's process dies.
    package static let membership = FabricChannel(number: 1)

    /// One of the pollers.
    package static func poller(_ index: Int) -> FabricChannel {
        precondition((0..<PollerPartition.count).contains(index), "a node has at most PollerPartition.count pollers")
        return FabricChannel(number: index == 0 ? 0 : index + 1)
    }

    /// Returns the channels of a node with `pollers` pollers. Between two nodes, pass the larger number.
    package static func all(pollers: Int) -> [FabricChannel] { (0...pollers).map { FabricChannel(number: $0) } }

    /// The poller's index within its node; nil for the membership.
    package var poller: Int? {
        switch number {
        case 0: 0
        case 1: nil
        default: number - 1
        }
    }

    /// Returns the channel of the thread that serves this channel at a node with `pollers` pollers.
    package func thread(pollers: Int) -> FabricChannel { poller.map { .poller($0 % pollers) } ?? self }

    package var description: String {
        switch poller {
        case nil: "membership"
        case 0: "polling"
        case let poller?: "polling\(poller)"
        }
    }

    static let size = remoteDoorbellsPlace + RemoteDoorbells.size
    private static let doorbellsPlace = 128 + Peer.countMax * 64
    private static let remoteDoorbellsPlace = doorbellsPlace + Doorbell.countMax * 8

    var offset: Int { 4096 + number * FabricChannel.size }

    /// 1 while the owner sleeps or is about to.
    var parkedOffset: Int { offset }
    /// The core on which the owner ran when it last wanted one for itself, plus 1; 0 before.
    var coreOffset: Int { offset + 8 }
    /// Raised by other threads of the owner's process.
    var ownWakeOffset: Int { offset + 64 }
    /// Raised when a peer that sleeps is woken; each in a cache line of its own.
    func wakeOffset(for peer: Peer) -> Int { offset + 128 + peer.index * 64 }
    /// The place of a doorbell that this node has rung, in a ring of ``Doorbell/countMax`` words.
    func doorbellOffset(_ count: UInt64) -> Int {
        offset + FabricChannel.doorbellsPlace + Int(count % UInt64(Doorbell.countMax)) * 8
    }
    /// The offset of the doorbells for remote peers; each peer has its own.
    var remoteDoorbellsOffset: Int { offset + FabricChannel.remoteDoorbellsPlace }
}

/// A doorbell that was rung, in a word: its sequence count in the upper bits, its number in the lower 16.
extension Doorbell {
    /// The number of doorbells kept; a reader that falls further behind checks every group.
    static let countMax = 1024

    static func pack(_ count: UInt64, _ number: Int) -> UInt64 { count << 16 | UInt64(number) }
    static func count(_ word: UInt64) -> UInt64 { word >> 16 }
    static func number(_ word: UInt64) -> Int { Int(word & UInt64(all)) }
}
