import CLockstep
import Lockstep
import LockstepServing
import LockstepShards
import LockstepStore

/// Keeps a node below its memory limit by removing keys with ordinary updates. `docs/internals/store.md` has the rules.
@RedisLoop
final class Evictor {
    enum Policy: String, CaseIterable {
        case noeviction
        case allKeysLRU = "allkeys-lru"
        case allKeysRandom = "allkeys-random"
        case volatileLRU = "volatile-lru"
        case volatileRandom = "volatile-random"
        case volatileTTL = "volatile-ttl"
    }

    nonisolated static let period = Duration.milliseconds(50)
    /// The bytes of the memory limit for each cell of ``lastUses``.
    private static let bytesPerCell = 256
    /// The most used keys that a node reports in one period.
    private static let reportedMax = 8192
    /// The number of sampled keys for each key that may be evicted, like `maxmemory-samples`.
    private static let samplesPerVictim = 5
    private static let samplesPerPeriodMax = 256

    /// The node's memory limit; nil if the node has none, or keeps its keys on disk, and so never evicts.
    let limit: Int?
    private let node: Node
    private let dispatcher: Dispatcher
    private let broadcaster: Broadcaster
    private var policy = Policy.noeviction
    /// The second of the last use of any key with a hash, on any node; empty unless the policy is LRU.
    @exclusivity(unchecked) private var lastUses: [UInt32] = []
    private var unreported: [UInt32] = []
    private var second: UInt32 = 0
    /// False if the last sample had no key that the policy allows.
    private var hasCandidates = true
    private var task: Task<Void, any Error>?

    init(on node: Node, limit: Int?, _ dispatcher: Dispatcher, _ broadcaster: Broadcaster) {
        self.node = node
        self.limit = limit
        self.dispatcher = dispatcher
        self.broadcaster = broadcaster
        dispatcher.isMakingRoom = { [weak self] in self?.task != nil && self?.hasCandidates == true }
    }

    /// The bytes that the process has allocated and not freed. Counting them takes some milliseconds in a large heap.
    static var liveBytes: Int { get async { await Task.detached { lockstep_live_bytes() }.value } }

    var tracksUses: Bool { !lastUses.isEmpty }

    func follow(_ policy: Policy) {
        guard let limit, exchange(&self.policy, with: policy) != policy else { return }
        lastUses = Array(
            repeating: 0, count: policy == .allKeysLRU || policy == .volatileLRU ? limit / Self.bytesPerCell : 0)
        task.take()?.cancel()
        if policy != .noeviction { task = RedisLoop.start { try await self.run(limit) } }
    }

    // MARK: - Uses

    private static func hash(of key: ByteString) -> UInt32 { UInt32(truncatingIfNeeded: key.keyPosition.rawValue) }

    func noteUse(of key: ByteString) {
        guard tracksUses, case let hash = Self.hash(of: key),
            exchange(&lastUses[Int(hash) % lastUses.count], with: second) != second
        else { return }
        if unreported.count < Self.reportedMax { unreported.append(hash) }
    }

    func noteUses(_ hashes: [UInt32]) {
        for hash in hashes where tracksUses { lastUses[Int(hash) % lastUses.count] = second }
    }

    /// Returns a number that is lowest for the key that should go first.
    private func worth(of candidate: EvictionCandidate) -> Int {
        guard tracksUses else { return policy == .volatileTTL ? candidate.deadline : 0 }
        let endOfSecond = Int(lastUses[Int(Self.hash(of: candidate.key.name)) % lastUses.count]) + 1
        return max(Int(candidate.version), endOfSecond * 1_000_000_000)
    }

    // MARK: - Evicting

    private func run(_ limit: Int) async throws {
        // The memory outside the heap, such as the rings and the code. Freed memory would count too, hence the bounds.
        let otherBytes = await min(max(0, node.memory.used - Self.liveBytes), limit / 3, 128 << 20)
        let target = (limit - otherBytes) / 4 * 3
        var formerBytes = Int.max
        var lastRoom = ContinuousClock.now
        while true {
            second = UInt32(clamping: Timestamp.present.milliseconds / 1000)
            if !unreported.isEmpty { await broadcaster.hint(.used(exchange(&unreported, with: []))) }
            let start = ContinuousClock.now
            // A snapshot keeps the memory of evicted keys for a while. So a period evicts only the growth, and a step more.
            let step = limit / 500
            var pause = Self.period
            // After a failure to evict, the next period tries again.
            if isAtLimit(limit) {
                // Scattered victims free few pages, and writers wait. So the step doubles each second.
                try? await evict(bytes: step << min(Int((start - lastRoom) / .seconds(1)), 5))
            } else {
                let bytes = await Self.liveBytes
                pause = max(pause, (ContinuousClock.now - start) * 10)
                let wanted = min(bytes - target, max(0, bytes - formerBytes) + step * Int(pause / Self.period))
                if wanted > 0 { try? await evict(bytes: wanted) }
                formerBytes = await wanted > 0 ? min(bytes, Self.liveBytes) : bytes
                lastRoom = .now
            }
            try await Task.sleep(for: min(pause, .seconds(1)))
        }
    }

    /// Returns true if the node may be refusing writes, which it does until a twentieth of its limit is free again.
    private func isAtLimit(_ limit: Int) -> Bool {
        let reserve = limit / 4
        return node.freeContainerBytes.map { $0 - reserve <= limit / 20 } == true
    }

    private func evict(bytes: Int) async throws {
        var shards = dispatcher.localShards
        var bytesLeft = bytes
        defer { hasCandidates = !shards.isEmpty }
        for _ in 0..<Self.samplesPerPeriodMax {
            guard bytesLeft > 0, let index = shards.randomElement() else { return }
            let shard = try await dispatcher.shard(index)
            let sample = try await shard.evictionCandidates(
                needingDeadline: policy != .allKeysLRU && policy != .allKeysRandom)
            let ranked = sample.map { (worth: worth(of: $0), candidate: $0) }.sorted { $0.worth < $1.worth }
            var victims: [EvictionCandidate] = []
            for (_, candidate) in ranked.prefix(1 + sample.count / Self.samplesPerVictim) where bytesLeft > 0 {
                victims.append(candidate)
                bytesLeft -= candidate.bytes
            }
            if victims.isEmpty { shards.remove(index) } else { try await shard.evict(victims) }
        }
    }
}
