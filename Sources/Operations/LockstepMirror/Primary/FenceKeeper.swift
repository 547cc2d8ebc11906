import Lockstep
import LockstepLog
import Logging
import Synchronization

/// The record that a node's data directory keeps of its mirror.
struct NodeRecord: Codable, Sendable, Equatable {
    /// The only mirror whose leases count. A second mirror would go on granting leases after the first was promoted.
    var mirror: UInt64?
    var replaced: Set<UInt64> = []
    var session: UInt64 = 0
    /// True during a planned promotion.
    var isPaused = false
    /// The highest number of promotions among the groups that the directory has had.
    var promotions = 0
    /// The fence that the mirror knows of. A promotion relies on it, so no other fence counts until the mirror has heard of that fence.
    var policy: MirrorPolicy?
    /// The time up to which the mirror had all updates when its connection ended, in nanoseconds since 1970.
    var mirroredUntil: Int64?
}

/// Opens and closes a node's fence by the leases that the node holds. Any thread may use it.
final class FenceKeeper: Sendable {
    /// The time for which calls wait for the first lease, before the node refuses them.
    private static let firstPatience = 2 * Pace.leaseTerm

    private struct State {
        var record: NodeRecord
        var mirrorLeaseEnd = Int64.min
        var witnessLeaseEnd = Int64.min
        var isSuperseded = false
        var refusal: LockstepError?
    }

    private let node: any PrimaryNode
    private let startedAt = now()
    private let state: Mutex<State>

    init(_ node: any PrimaryNode) throws {
        self.node = node
        state = Mutex(State(record: try node.manifest.record() ?? NodeRecord()))
        refresh()
    }

    var record: NodeRecord { state.withLock(\.record) }

    /// Changes the record, and blocks until it is durable.
    func change(_ body: (inout NodeRecord) -> Void) throws {
        let isChanged = state.withLock { state in
            let former = state.record
            body(&state.record)
            return state.record != former
        }
        guard isChanged else { return }
        // The encoding cannot fail, because a record consists of numbers and strings.
        try node.change { $0.mirroring = try? WireWriter.bytes(of: self.record) }
        refresh()
    }

    /// Records a fence that is safe whether or not the mirror hears of this node's present fence. Only the next grant tells which
    /// fence the mirror knows, and the node may restart with its former fence before that grant.
    func prepareToAnnounceFence() throws {
        try change { record in
            if record.policy == nil || record.policy == .noFence {
                record.policy = node.policy
            } else if node.policy != record.policy, node.policy != .noFence {
                record.policy = .stopWithMirror
            }
        }
    }

    /// Notes the grant of a request that was sent at a time.
    func noteGrant(askedAt time: Int64, byWitness: Bool) {
        let end = min(time, now()) + Pace.leaseTerm
        state.withLock { state in
            if byWitness {
                state.witnessLeaseEnd = max(state.witnessLeaseEnd, end)
            } else {
                state.mirrorLeaseEnd = max(state.mirrorLeaseEnd, end)
            }
        }
        refresh()
    }

    /// Closes the fence for good, and blocks until the data directory says so.
    func supersede() throws {
        state.withLock { $0.isSuperseded = true }
        refresh()
        try node.change { $0.isSuperseded = true }
    }

    /// Applies the leases and the time to the fence.
    func refresh() {
        state.withLock { state in
            let isStopped = state.record.isPaused || state.isSuperseded
            let isFenceKnown = [nil, .noFence, node.policy].contains(state.record.policy)
            let ownEnd = node.policy == .noFence ? .max : state.witnessLeaseEnd
            let leaseEnd = max(state.mirrorLeaseEnd, isFenceKnown ? ownEnd : .min)
            let isPatient = leaseEnd == .min && now() < startedAt + Self.firstPatience
            let end = isStopped ? .min : leaseEnd
            let refusal =
                isStopped
                ? .isPromoting : now() < end || isPatient ? nil : noLease(state.record, isFenceKnown: isFenceKnown)
            node.setFence(until: end, refusal: refusal)
            guard exchange(&state.refusal, with: refusal)?.message != refusal?.message else { return }
            guard let refusal else { return node.logger.notice("this node serves its durable groups again") }
            node.logger.error(
                "this node refuses the calls of durable groups", metadata: ["reason": "\(refusal.message)"])
        }
    }

    func describe(in status: inout MirrorStatus) {
        (status.refusal, status.hearsWitness) = state.withLock { ($0.refusal?.message, now() < $0.witnessLeaseEnd) }
    }

    private func noLease(_ record: NodeRecord, isFenceKnown: Bool) -> LockstepError {
        let grantors = node.policy == .stopWithMirror || !isFenceKnown ? "its mirror" : "its mirror or its witness"
        let advice =
            if !isFenceKnown {
                "The fence `\(node.policy)` counts only when the mirror has heard of it. Start `lockstep mirror run`, or set the former fence."
            } else if record.mirror == nil, node.policy == .stopWithMirror {
                "No mirror has followed this node yet. Start `lockstep mirror run`, or choose another fence."
            } else {
                "If the mirror was promoted, use the promoted cluster. Otherwise start the missing processes, or repair the link."
            }
        return LockstepError(
            .notExecuted,
            "The node \"\(node.configuration.name)\" serves no durable group, because it has no lease from \(grantors). \(advice)"
        )
    }
}

extension LockstepError {
    fileprivate static let isPromoting = LockstepError(
        .notExecuted,
        """
        The cluster serves no durable group, because its mirror is being promoted. Use the promoted cluster. If the promotion was \
        given up, start `lockstep mirror run` again.
        """)
}
