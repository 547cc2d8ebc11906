import Synchronization

/// The measurements of one node's replicas of a namespace. They differ between nodes, so no result of a call depends on them.
package final class ReplicaStatistics: Sendable {
    /// The running time from which a command is remembered, in nanoseconds.
    package static let notedNanoseconds = 1_000_000
    private static let notedCommandsMax = 256

    package let expiredKeys = Atomic(0)
    package let evictedKeys = Atomic(0)
    /// The latest slow commands, by the hashes of their words.
    private let slowCommands = Mutex<[(hash: Int, nanoseconds: Int)]>([])
    /// For each shard, the time that a restart would spend on laborious commands, and the number of keys.
    let replayCosts = Mutex<[Int: (nanoseconds: Int, keyCount: Int)]>([:])

    package init() {}

    private static func hash(of words: [ByteString]) -> Int { words.prefix(3).hashValue &+ words.count }

    func noteSlow(_ words: [ByteString], nanoseconds: Int) {
        slowCommands.withLock { $0 = $0.suffix(Self.notedCommandsMax - 1) + [(Self.hash(of: words), nanoseconds)] }
    }

    /// Returns and forgets the running time of a command for which a client has just waited so long; nil if the command was fast.
    package func takeRunningTime(of words: [ByteString], atMost wait: Int) -> Int? {
        let hash = Self.hash(of: words)
        return slowCommands.withLock { all in
            all.lastIndex { $0.hash == hash && $0.nanoseconds <= wait }.map { all.remove(at: $0).nanoseconds }
        }
    }
}
