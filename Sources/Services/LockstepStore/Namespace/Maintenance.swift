import LockstepShards
import Synchronization

/// Removes what has expired in the shards of which this node has the first replica, and keeps their settings up to date.
///
/// The node looks for work with queries of its own replicas, so an idle store writes nothing to its log.
struct Maintenance {
    /// The time between two sweeps of a shard in which something expires. It is the default of Redis too.
    private static let period = Duration.milliseconds(100)
    /// The time between two looks at the shards and the settings, and at a shard in which nothing expires.
    private static let slowPeriod = Duration.seconds(1)
    /// The timeout of each call, so that a suspended shard holds up the other shards only briefly.
    private static let callTimeout = Duration.seconds(1)

    private struct Shard {
        let handle: StoreShard.Handle
        /// The rank in the shard's agenda at which the next look begins; nil if the agenda was empty.
        var rank: Int?
    }

    private let namespace: Namespace
    private let node: Node

    init(_ namespace: Namespace, on node: Node) {
        self.namespace = namespace
        self.node = node
    }

    /// Runs until the node leaves. Any other failure is tried again in the next period.
    func run() async {
        var shards: [Shard] = []
        var nextSlowPeriod = LocalClock.now
        while !node.hasLeft {
            let isSlowPeriod = LocalClock.now >= nextSlowPeriod
            if isSlowPeriod { nextSlowPeriod = LocalClock.nextTick(every: Self.slowPeriod) }
            do {
                if isSlowPeriod { try await addNew(to: &shards) }
            } catch {
                if (error as? LockstepError)?.code == .groupDeleted { return }
            }
            for index in shards.indices where isSlowPeriod || shards[index].rank != nil {
                guard shards[index].handle.group.members.first?.name == node.configuration.name else {
                    shards[index].rank = nil
                    continue
                }
                // A later period repeats the work that fails here. A read never sees an expired key meanwhile.
                if isSlowPeriod { try? await checkSettings(of: shards[index].handle, against: shards[0].handle) }
                shards[index].rank = try? await sweep(shards[index])
            }
            // The sleep fails only at a cancellation, and the node never cancels this task.
            let untilSlowPeriod = Duration.nanoseconds(nextSlowPeriod - LocalClock.now)
            try? await LocalClock.sleep(for: shards.contains { $0.rank != nil } ? Self.period : untilSlowPeriod)
        }
    }

    /// Takes a snapshot when a restart would spend longer on scripts and other laborious commands than on the keys. Runs until the node leaves.
    func keepRestartsShort() async {
        let leastReplay = Duration.milliseconds(500)
        let replayPerKey = Duration.microseconds(5)
        var snapshotTimes: [Int: Duration] = [:]
        while !node.hasLeft, await LocalClock.tick(every: leastReplay) {
            for (index, cost) in namespace.statistics.replayCosts.withLock({ $0 }) {
                // These snapshots take at most a tenth of the time of the commands.
                guard
                    .nanoseconds(cost.nanoseconds)
                        > max(leastReplay, replayPerKey * cost.keyCount, snapshotTimes[index, default: .zero] * 10)
                else { continue }
                namespace.statistics.replayCosts.withLock { $0[index] = nil }
                let start = ContinuousClock.now
                // A snapshot that fails is logged, and only makes a restart longer.
                guard (try? await namespace.shards.shards.shard(index).group.takeSnapshot()) != nil else { continue }
                snapshotTimes[index] = .now - start
            }
        }
    }

    private func addNew(to shards: inout [Shard]) async throws {
        let all = namespace.shards.reading(.local).within(Self.callTimeout).shards
        for index in try await (0..<all.groupCount).dropFirst(shards.count) {
            shards.append(Shard(handle: try await all.shard(index).reading(.local).within(Self.callTimeout)))
        }
    }

    /// Finishes a change of the settings whose caller has died, and ends the watches that were not renewed.
    private func checkSettings(of shard: StoreShard.Handle, against first: StoreShard.Handle) async throws {
        let original = try await first.currentSettings() ?? Settings()
        if original.isLater(than: try await shard.currentSettings()) { try await shard.adopt(original) }
        guard shard.group.id == first.group.id else { return }
        let now = first.group.presentTime.milliseconds
        let ended = original.subscriptions.first { subscription in
            guard let deadline = subscription.deadline else { return false }
            return deadline < now
        }
        if let ended { _ = try await first.change(.unsubscribe(name: ended.name)) }
    }

    /// Sweeps a part of the agenda, and further parts as long as they have many due keys. Returns the next ``Shard/rank``.
    private func sweep(_ shard: Shard) async throws -> Int? {
        var rank = shard.rank ?? 0
        let deadline = ContinuousClock.now + Self.period / 2
        while true {
            let due = try await shard.handle.dueKeys(from: rank, Reading(at: shard.handle.group.presentTime))
            if !due.keys.isEmpty || due.needsCleanup { try await shard.handle.sweep(due.keys) }
            rank = due.next
            let hasManyDueKeys = due.keys.count > DueKeys.sampleCount / 10
            guard hasManyDueKeys, .now < deadline else { return due.total == 0 ? nil : rank }
        }
    }
}
