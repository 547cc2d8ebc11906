import Lockstep
import LockstepCoreTesting

/// The part of a durable simulation that stays the same through all restarts, drawn from the seed.
struct DurableSetup: CustomStringConvertible {
    static let group = GroupID("chronicle")

    let nodeCount: Int
    /// The number of replicas; nil if every member has one.
    let replicas: Int?
    let isOneHost: Bool
    let segmentBytes: Int
    /// True if some updates are not deterministic.
    let drifts: Bool
    private(set) var options = GroupOptions(durability: .everyMember)

    init(_ random: inout SeededRandom, drifts: Bool = false) {
        self.drifts = drifts
        nodeCount = random.pick([1, 2, 3, 3, 3, 3, 4, 5])
        replicas = nodeCount > 1 && random.oneIn(4) ? random.pick(1...nodeCount - 1) : nil
        isOneHost = random.oneIn(3)
        segmentBytes = random.pick([1024, 4096, 16384])
        options.snapshots.logBytes = random.pick([500, 4_000, 1 << 20])
        options.snapshots.retention = random.pick([.snapshots(1), .snapshots(2), .bytes(8_000), .everything])
        options.shrinksBelowMajority = random.oneIn(5) && isOneHost
        if replicas != nil { options.snapshots.formerHistoryLifetime = .nanoseconds(random.pick([1, 500, 8_000])) }
        if drifts {
            options.auditInterval = 1
            options.repairPause = .nanoseconds(500)
        }
    }

    /// Creates the setup of hosts that all have a replica.
    init(hostCount: Int) {
        nodeCount = hostCount
        replicas = nil
        isOneHost = false
        segmentBytes = 16384
        drifts = false
        options.snapshots.logBytes = 50_000
    }

    /// The least number of nodes that is a majority.
    var majority: Int { nodeCount / 2 + 1 }

    /// True if every directory is a voter for good, once it has held the group.
    var hasFixedVoters: Bool { replicas == nil && !options.shrinksBelowMajority }

    var description: String {
        """
        \(replicas ?? nodeCount) replicas\(options.shrinksBelowMajority ? ", which may shrink," : "") on \(nodeCount) nodes of \(isOneHost ? "one host" : "several hosts"); segments of \
        \(segmentBytes) bytes; a snapshot after \(options.snapshots.logBytes) bytes, keeping \(options.snapshots.retention)
        """
    }
}
