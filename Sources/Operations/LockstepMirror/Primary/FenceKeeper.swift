import Lockstep
import LockstepLog
import Logging
import Synchronization

/// Opens and closes a node's **fence** by the leases that the node holds. The node serves its durable groups only while
/// the fence is open, so the node has stopped serving when a promotion has waited for the end of all leases.
///
/// Any thread may use the keeper. All times are nanoseconds of the node's monotonic clock, and the callers read them.
final class FenceKeeper: Sendable {
    /// The time after a start for which calls wait for the first lease, before the node refuses them. A node that starts
    /// together with its mirror then fails no call.
    private static let firstLeaseTimeout = 2 * Timing.leaseTerm

    /// A process that grants leases.
    enum Grantor {
        case mirror
        case witness
    }

    private enum FenceState {
        /// The node serves until its lease ends.
        case open(until: Int64)
        /// The node has just started, and calls wait.
        case awaitingFirstLease
        /// Calls are refused, because the node's last lease ended at this time.
        case expired(at: Int64)
        /// Calls are refused, because the mirror is being promoted, or has been.
        case closedForPromotion
    }

    /// The end of a lease that was never granted.
    private static let noLease = Int64.min

    private struct State {
        var record: NodeRecord
        var mirrorLeaseEnd = FenceKeeper.noLease
        var witnessLeaseEnd = FenceKeeper.noLease
        var isSuperseded = false
        /// The latest time that any caller has given. A thread that was delayed must not turn the clock back.
        var time: Int64
        /// The error with which the node refuses calls at present.
        var refusal: LockstepError?
    }

    private let node: any PrimaryNode
    private let startedAt: Int64
    private let state: Mutex<State>

    init(_ node: any PrimaryNode, at time: Int64) throws {
        self.node = node
        startedAt = time
        state = Mutex(State(record: try node.manifest.record() ?? NodeRecord(), time: time))
        updateFence(at: time)
    }

    // MARK: - The record

    var record: NodeRecord { state.withLock(\.record) }

    /// Changes the record, and blocks until the change is durable.
    func changeRecord(at time: Int64, _ body: (inout NodeRecord) -> Void) throws {
        let isChanged = state.withLock { state in
            let former = state.record
            body(&state.record)
            return state.record != former
        }
        guard isChanged else { return }
        // The encoding cannot fail, because a record consists of numbers and strings.
        try node.change { $0.mirroring = try? WireWriter.bytes(of: self.record) }
        updateFence(at: time)
    }

    /// Records a policy that is safe whether or not the mirror hears of this node's configured policy.
    ///
    /// Only the next grant shows which policy the mirror knows, and the node may restart with its former policy before
    /// that grant. So the recorded policy must be at least as strict as both.
    func prepareToAnnouncePolicy(at time: Int64) throws {
        try changeRecord(at: time) { record in
            if record.policy == nil || record.policy == .noFence {
                record.policy = node.policy
            } else if node.policy != record.policy, node.policy != .noFence {
                record.policy = .stopWithMirror
            }
        }
    }

    // MARK: - The leases

    /// Extends a lease. The lease counts from the node's request, so a grant that was delayed does not last longer.
    func noteGrant(from grantor: Grantor, askedAt: Int64, at time: Int64) {
        let end = min(askedAt, time) + Timing.leaseTerm
        state.withLock { state in
            switch grantor {
            case .mirror: state.mirrorLeaseEnd = max(state.mirrorLeaseEnd, end)
            case .witness: state.witnessLeaseEnd = max(state.witnessLeaseEnd, end)
            }
        }
        updateFence(at: time)
    }

    /// Closes the fence for good, and blocks until the data directory says so.
    func supersede(at time: Int64) throws {
        state.withLock { $0.isSuperseded = true }
        updateFence(at: time)
        try node.change { $0.isSuperseded = true }
    }

    /// Fills in the fields of a status that describe the fence.
    func describe(in status: inout NodeStatus.Mirror, at time: Int64) {
        state.withLock { state in
            status.refusal = state.refusal?.message
            status.hearsWitness = time < state.witnessLeaseEnd
        }
    }

    // MARK: - The fence

    /// Tells the node until when it may serve, and with which error it refuses calls.
    func updateFence(at time: Int64) {
        state.withLock { state in
            state.time = max(state.time, time)
            switch fenceState(in: state) {
            case .open(let end):
                setFence(until: end, refusal: nil, &state)
            case .awaitingFirstLease:
                setFence(until: Self.noLease, refusal: nil, &state)
            case .expired(let end):
                setFence(until: end, refusal: noLeaseError(state.record), &state)
            case .closedForPromotion:
                setFence(until: Self.noLease, refusal: .isPromoting, &state)
            }
        }
    }

    private func fenceState(in state: State) -> FenceState {
        if state.record.isPaused || state.isSuperseded { return .closedForPromotion }
        let end = leaseEnd(in: state)
        if state.time < end { return .open(until: end) }
        let hasJustStarted = state.time < startedAt + Self.firstLeaseTimeout
        return end == Self.noLease && hasJustStarted ? .awaitingFirstLease : .expired(at: end)
    }

    /// Returns the time until which the node may serve. The mirror's lease counts under every policy.
    private func leaseEnd(in state: State) -> Int64 {
        guard mayUseConfiguredPolicy(state.record) else { return state.mirrorLeaseEnd }
        if node.policy == .noFence { return .max }
        return max(state.mirrorLeaseEnd, state.witnessLeaseEnd)
    }

    /// Returns false if a promotion would rely on another fence than the fence in this node's configuration.
    private func mayUseConfiguredPolicy(_ record: NodeRecord) -> Bool {
        guard let known = record.policy else { return true }
        return known == .noFence || known == node.policy
    }

    private func setFence(until end: Int64, refusal: LockstepError?, _ state: inout State) {
        node.setFence(until: end, refusal: refusal)
        let hasChanged = state.refusal?.message != refusal?.message
        state.refusal = refusal
        guard hasChanged else { return }
        if let refusal {
            node.logger.error(
                "this node refuses the calls of durable groups", metadata: ["reason": "\(refusal.message)"])
        } else {
            node.logger.notice("this node serves its durable groups again")
        }
    }

    private func noLeaseError(_ record: NodeRecord) -> LockstepError {
        let isPolicyInUse = mayUseConfiguredPolicy(record)
        let grantors = node.policy == .stopWithMirror || !isPolicyInUse ? "its mirror" : "its mirror or its witness"
        let advice =
            if !isPolicyInUse {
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
