import Synchronization

/// The calls that this node has put straight into the ring of one shard, and that have no answer yet.
///
/// Each call carries the shard's generation. The shard runs a call at once, or refuses it together with all later calls of that
/// generation. After a refusal the calls drain: no further call is begun until all have an answer, and the router then sends the refused
/// calls first. `docs/internals/models/shards/direct.pml` checks these rules.
///
/// The router's lock guards the beginning of a call and of a drain. A call ends without that lock, so a poller never waits for a caller.
final class DirectCalls: ReplyInterceptor {
    /// The longest wait for room in the ring. A suspended shard makes no room, and must not hold up the task's calls for other shards.
    private static let roomWait = Duration.milliseconds(100)

    let channel: CallChannel
    private let shard: Int
    private weak let router: ShardRouter?
    private let inFlight = Atomic<Int>(0)
    private let drains = Atomic<Bool>(false)

    init(_ channel: CallChannel, toShard shard: Int, of router: ShardRouter) {
        self.channel = channel
        self.shard = shard
        self.router = router
    }

    /// True while no call may begin, because the router waits for the calls in flight.
    var isDraining: Bool { drains.load(ordering: .sequentiallyConsistent) }

    /// True if no call is in flight, and no refused call waits for the end of a drain.
    var isIdle: Bool { inFlight.load(ordering: .sequentiallyConsistent) == 0 && !isDraining }

    /// Counts a call, for which ``begin(_:in:by:isAwaited:_:)`` must follow.
    func noteBegun() { inFlight.add(1, ordering: .relaxed) }

    /// Sends a counted call, and returns its reply; nil if the call was not sent, and has to be routed.
    nonisolated(nonsending) func begin(
        _ method: UInt32, in generation: UInt16, by deadline: Int64, isAwaited: Bool,
        _ arguments: (inout CallArguments) throws -> Void
    ) async -> PendingReply? {
        // The routed call meets the same error, unless another member can take it.
        let reply = try? await channel.begin(
            method, in: generation, by: deadline, interceptor: self, isAwaited: isAwaited, roomWait: Self.roomWait,
            arguments)
        if reply == nil { noteEnded() }
        return reply
    }

    func noteSuccess() { noteEnded() }

    func intercept(_ failure: any Error, of reply: PendingReply) {
        // A node keeps the routers of its actors until it has left.
        guard let router else { return reply.fail(failure) }
        router.note(failure, of: reply, at: shard)
        noteEnded()
    }

    /// Returns true if no call is in flight. Otherwise the calls drain, and the end of the last call tells the router.
    func drain() -> Bool {
        guard !isIdle else { return true }
        guard !drains.exchange(true, ordering: .sequentiallyConsistent) else { return false }
        // The last call may have ended before it could see the flag.
        return endDrain()
    }

    /// Lets calls begin again, and returns true, unless a call is still in flight.
    func endDrain() -> Bool {
        guard inFlight.load(ordering: .sequentiallyConsistent) == 0 else { return false }
        drains.store(false, ordering: .sequentiallyConsistent)
        return true
    }

    private func noteEnded() {
        guard inFlight.subtract(1, ordering: .sequentiallyConsistent).newValue == 0, isDraining else { return }
        router?.noteDrained(shard)
    }
}
