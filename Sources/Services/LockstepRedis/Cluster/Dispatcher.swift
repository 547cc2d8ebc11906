import Lockstep
import LockstepShards
import LockstepStore

/// Takes the requests of a node's clients to their shards.
///
/// Most requests go straight to the shard that is believed to have their keys, together with those of other clients. A request whose
/// keys are in several shards, or have moved, names its keys instead, and lets the shards bring them together.
@RedisLoop
final class Dispatcher {
    enum Route {
        case shard(Int)
        case keys([KeyPosition])
    }

    /// The time without a lease after which the node counts as cut off. A failover takes less.
    private static let contactTimeout = Duration.milliseconds(500)
    /// The least time between two questions for the layout. During a resize each redirected request would cause one.
    private static let refreshInterval = Duration.milliseconds(50)
    /// The size that a request has beside its commands and scripts, roughly.
    private static let requestOverheadBytes = 64
    /// The number of writing clients from which they share their syncs with each other.
    private static let manyWriters = 4
    /// The size from which a request is compared with the free memory, and the copies that such a request has at its peak.
    private static let largeRequestBytes = 1 << 20
    private static let copiesPerRequest = 6
    /// The longest wait of a write for eviction. A node at its limit notices freed memory only every two seconds.
    private static let evictionWaitMax = Duration.seconds(10)

    /// The batches for one shard.
    private struct Lanes {
        let updates: Batcher<Request, Response>
        let queries: Batcher<Request, Response>
    }

    let runner: CommandRunner
    private let node: Node
    let reader: LocalReader
    /// The number of requests that are in updates without a response.
    private var writerCount = 0
    /// The shards that have slots.
    private(set) var activeShards: Set<Int> = [0]
    /// The active shards of which this node had a replica when it last learned the layout.
    private(set) var localShards: Set<Int> = []
    private(set) var isTakingSnapshots = false
    /// The time from which the layout may be learned again; `.max` while it is being learned.
    private var nextRefresh = Int64.min
    private var shards: [Int: CommandRunner.Shard] = [:]
    private var lanes: [Int: Lanes] = [:]

    /// Returns true while eviction is making room, so that a write should wait instead of failing.
    var isMakingRoom: () -> Bool = { false }

    init(_ namespace: Namespace, on node: Node) throws {
        reader = try LocalReader(statistics: namespace.statistics)
        runner = CommandRunner(namespace)
        self.node = node
    }

    /// False if the node has not heard a majority for longer than a failover takes.
    var isInContact: Bool { node.timeSinceLeaseExpired < Self.contactTimeout }

    /// Keeps a call at this node while that is cut off. The outcome of a call that was sent would be unknown.
    private func checkContact() throws(LockstepError) {
        guard isInContact else {
            throw LockstepError(
                .notExecuted,
                "The node \"\(node.configuration.name)\" has no contact with a quorum. Start the missing nodes, or use another node."
            )
        }
    }

    var hasSeveralShards: Bool { !reader.owners.isEmpty }

    /// True if a pipeline should run as one transaction of its shards. Many such transactions would wait for each other's slots.
    var hasFewWriters: Bool { writerCount < Self.manyWriters }

    /// Learns which shard has which slots.
    func learnLayout() async {
        // An outdated layout only costs hops, so a failure is no error.
        guard let layout = try? await runner.layout else { return }
        reader.owners =
            layout.count == 1 ? [] : layout.flatMap { repeatElement(Int16($0.shard), count: $0.slots.count) }
        activeShards = Set(layout.map(\.shard))
        // The reader learns of a shard this way. After a failure its reads are queries until the next attempt.
        for index in activeShards where shards[index] == nil { _ = try? await shard(index) }
        localShards = activeShards.filter(hasReplica)
    }

    /// Learns the layout in the background, at most once in ``refreshInterval``.
    func refreshLayout() {
        guard nextRefresh <= LocalClock.now else { return }
        nextRefresh = .max
        Task {
            await learnLayout()
            nextRefresh = Self.refreshInterval.deadline
        }
    }

    /// Returns the route for some keys, which are not needed while there is one shard.
    func route(for positions: @autoclosure () -> [KeyPosition]) -> Route {
        guard hasSeveralShards, case let positions = positions(), let first = positions.first else { return .shard(0) }
        let owner = reader.owner(of: first)
        return positions.allSatisfy { reader.owner(of: $0) == owner } ? .shard(owner) : .keys(positions)
    }

    /// Returns the shards that are believed to have the keys of a route.
    func shards(on route: Route) -> Set<Int> {
        switch route {
        case .shard(let index): [index]
        case .keys(let positions): Set(positions.map(reader.owner))
        }
    }

    func hasReplica(of shard: Int) -> Bool {
        shards[shard]?.replicas.contains { $0.name == node.configuration.name } == true
    }

    func shard(_ index: Int) async throws -> CommandRunner.Shard {
        if let shard = shards[index] { return shard }
        let shard = try await runner.shard(index)
        shards[index] = shard
        reader.add(shard, at: index)
        return shard
    }

    /// Writes a snapshot of each durable shard of which a node has a replica.
    func takeSnapshots(on node: Node) async throws {
        isTakingSnapshots = true
        defer { isTakingSnapshots = false }
        for index in activeShards.sorted() where runner.isDurable {
            let shard = try await shard(index)
            if hasReplica(of: index) { try await shard.takeSnapshot() }
        }
    }

    /// Makes one attempt to run a request as an update. Returns false, and does nothing, before the first call of the shard.
    func beginUpdate(
        _ request: Request, in shard: Int, for caller: Caller,
        completion: @escaping Batcher<Request, Response>.Completion
    ) -> Bool {
        lanes[shard]?.updates.submit(request, bytes: Self.size(of: request), for: caller, completion: completion) != nil
    }

    private static func size(of request: Request) -> Int {
        request.commands.byteCount + requestOverheadBytes + (request.scripts?.byteCount ?? 0)
    }

    /// Sends a request, and holds it while the cluster cannot take it.
    ///
    /// - Parameter earlier: The result of ``beginUpdate(_:in:for:completion:)``, which counts as the first attempt.
    func send(
        _ request: Request, by route: Route, asUpdate: Bool, for caller: Caller,
        after earlier: Result<Response, any Error>? = nil
    ) async throws -> Response {
        var earlier = earlier
        return try await caller.hold(isRepeatable: !asUpdate) {
            if let result = earlier.take() { return try result.get() }
            switch route {
            case .shard(let index):
                let lanes = if let lanes = lanes[index] { lanes } else { try await openLanes(to: index) }
                let bytes = Self.size(of: request)
                return try await (asUpdate ? lanes.updates : lanes.queries).submit(request, bytes: bytes, for: caller)
            case .keys(let keys) where asUpdate:
                return try await update([request]) { [runner] refusal in
                    try await withdrawing(for: [caller]) {
                        try await runner.run(request, with: keys, after: refusal)
                    }
                }[0]
            case .keys(let keys):
                try checkContact()
                return try await runner.withPreparedShards { try await runner.read(request, with: keys) }[0]
            }
        }
    }

    private func openLanes(to index: Int) async throws -> Lanes {
        // Finding the shard takes a query, which would wait for its whole deadline even if the client has given up.
        try checkContact()
        let shard = try await shard(index)
        // One batch is written to the disks while another runs, and a third is being collected.
        let updates = Batcher<Request, Response>(callsMax: 4, batchBytes: 24 << 10) {
            [unowned self] requests, callers in
            try await update(requests) { refusal in
                // The wait for the result must outlast a cancellation, because the other callers need it.
                try await withdrawing(for: callers) { try await shard.begin(requests, after: refusal) }
                    .value
            }
        }
        // Small batches let this thread and the replica's thread work at the same time.
        let queries = Batcher<Request, Response>(callsMax: 4, batchBytes: 6 << 10) {
            [unowned self, runner] requests, _ in
            try checkContact()
            return try await runner.withPreparedShards { try await shard.read(requests) }
        }
        let opened = lanes[index] ?? Lanes(updates: updates, queries: queries)
        lanes[index] = opened
        return opened
    }

    /// Makes an update. If the node lacks memory or disk space, makes the update again in the form that refuses only growth.
    private func update(
        _ requests: [Request], _ call: @RedisLoop (_ refusal: LockstepError?) async throws -> [Response]
    )
        async throws
        -> [Response]
    {
        try checkContact()
        if lacksMemory(for: requests), let responses = Self.refuse(requests, lackingDisk: false) { return responses }
        writerCount += requests.count
        defer { writerCount -= requests.count }
        return try await runner.withPreparedShards {
            var waited = Duration.zero
            while true {
                do {
                    return try await call(nil)
                } catch let error as LockstepError where error.code == .overloaded {
                    if !error.isDiskNearlyFull, isMakingRoom(), waited < Self.evictionWaitMax {
                        try await Task.sleep(for: Evictor.period)
                        waited += Evictor.period
                        continue
                    }
                    if let responses = Self.refuse(requests, lackingDisk: error.isDiskNearlyFull) { return responses }
                    return try await call(error)
                }
            }
        }
    }

    /// Returns true for a request whose copies on their way to the log would not fit into the node's container.
    private func lacksMemory(for requests: [Request]) -> Bool {
        // A large request has a batch of its own.
        guard let bytes = requests.first?.commands.byteCount, bytes > Self.largeRequestBytes,
            let free = node.freeContainerBytes
        else { return false }
        return bytes * Self.copiesPerRequest > free
    }

    /// Returns nil unless the requests have only commands that let the data grow.
    private static func refuse(_ requests: [Request], lackingDisk: Bool) -> [Response]? {
        let responses = requests.compactMap { $0.refusedResponse(lackingDisk: lackingDisk) }
        return responses.count == requests.count ? responses : nil
    }
}
