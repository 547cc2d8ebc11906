import LockstepLog
import Synchronization

/// Decides how many messages a durable replica keeps while it catches up. It may drop messages, because a further round of its state
/// transfer fetches them from another member's log. `docs/internals/state-transfer.md` has the rules.
struct CatchUpRounds {
    /// A round receives and runs each byte, so the senders get half a byte for it.
    private static let workPerPacedByte = 4

    /// The size of the kept messages at which they are dropped: at first, and at most.
    private let bufferSizes: ClosedRange<Int>
    /// The number of rounds that have loaded a snapshot, and have left a gap.
    private var loads = 0
    /// The size of the messages that have come during the present round, and during the round before.
    private var arrivedBytes = 0
    private var formerBytes = Int.max
    /// True once a round has not halved the replica's lag. The senders are then slowed down.
    private var isPaced = false
    /// The session whose loaded replica the present round brings up to date; nil between rounds, and during a load.
    private var continued: LogSession?

    init(bufferSizes: ClosedRange<Int>) { self.bufferSizes = bufferSizes }

    /// True if the sources have not kept the entries of a round. The replica can then only join with the messages that it keeps itself.
    private var lacksEntries: Bool { loads >= 2 }

    /// True if even the largest buffer was too small for a round.
    var isOutrun: Bool { loads >= 3 }

    func drops(keptBytes: Int) -> Bool { keptBytes >= (lacksEntries ? bufferSizes.upperBound : bufferSizes.lowerBound) }

    /// False while the senders have to wait for the progress of the round.
    var takesMessage: Bool {
        guard isPaced, let continued else { return true }
        let earnedBytes = continued.roundWork.load(ordering: .relaxed) / Self.workPerPacedByte
        return arrivedBytes <= bufferSizes.lowerBound / 8 + earnedBytes
    }

    mutating func noteMessage(bytes: Int) { arrivedBytes += bytes }

    mutating func begin(continuing session: LogSession?) {
        session?.roundWork.store(0, ordering: .relaxed)
        continued = session
        arrivedBytes = 0
    }

    /// Ends a round that another round must follow.
    mutating func end(wasInterrupted: Bool) {
        defer { continued = nil }
        guard !wasInterrupted else { return }
        if continued == nil { loads += 1 }
        if arrivedBytes > formerBytes / 2 { isPaced = true }
        formerBytes = arrivedBytes
    }
}

extension CatchUpRounds {
    /// Begins with the size of a segment, and ends with the memory that the node has for storage.
    init(on node: NodeLog) {
        let least = node.store.segmentBytes
        self.init(
            bufferSizes: least...max(least, min(node.configuration.effectiveStorageMemoryBytes, Backlog.bytesMax)))
    }
}
