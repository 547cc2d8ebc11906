import LockstepFabric
import LockstepProtocol
import Synchronization

/// Decides what a node does about members whose disks are nearly full: it asks for a demotion, or refuses growth.
package final class DiskBoard: Sendable {
    /// The time after which a decision is made again although no pressure has changed, because the guard may have changed.
    private static let interval = Duration.milliseconds(100)

    /// The time for which a member does not count as the only one with little space, after another member has had little space too.
    /// The members free the space of a deletion at different times.
    private static let gracePeriod = Duration.seconds(3)

    private struct State {
        var graceEnd = Int64.min
        var pressures: [UInt64: DiskPressure] = [:]
        /// The time of the next decision; nil while the poller has yet to make the last decision.
        var nextDecision: Int64? = .min
        var complaints = (view: UInt64(0), complaints: Complaints())
        var refusal: GrowthRefusal?
        var refuseGrowth: (@Sendable (GrowthRefusal?) -> Void)?
    }

    private let state = Mutex(State())

    /// Sets the function that begins the refusals, and ends them with nil.
    func onRefusal(_ body: @escaping @Sendable (GrowthRefusal?) -> Void) {
        state.withLock {
            $0.refuseGrowth = body
            $0.refusal = nil
        }
    }

    func complaints(in view: UInt64) -> Complaints {
        state.withLock { $0.complaints.view == view ? $0.complaints.complaints : Complaints() }
    }

    /// Takes the pressures that the members publish. Call it at each heartbeat.
    ///
    /// - Returns: True if a decision is due. The poller with the catalogue must then call ``decide(in:_:expectedNodes:)``.
    func note(_ pressures: [UInt64: DiskPressure], at time: Int64) -> Bool {
        state.withLock { state in
            if max(state.pressures.count, pressures.count) > 1 { state.graceEnd = time + Self.gracePeriod.nanoseconds }
            let hasChanged = exchange(&state.pressures, with: pressures) != pressures
            guard let next = state.nextDecision, hasChanged || !pressures.isEmpty && time >= next else { return false }
            state.nextDecision = nil
            return true
        }
    }

    /// Decides about the last pressures, and begins or ends the refusals.
    func decide(in view: ClusterView, _ catalogue: CatalogueState, expectedNodes: Int) {
        let (pressures, graceEnd) = state.withLock { state in
            state.nextDecision = Self.interval.deadline
            return (state.pressures, state.graceEnd)
        }
        let short = view.members.filter { pressures[$0.incarnation, default: .normal] >= .short }
        // Equal disks fill at about the same time. A demotion would then only keep the deletions from that member.
        let dispensable = short.first { member in
            pressures.count == 1 && now() >= graceEnd
                && catalogue.mayDemote(member, isStuck: false, in: view, expected: expectedNodes)
        }
        var demotable = PeerSet()
        if let dispensable, pressures[dispensable.incarnation, default: .normal] >= .full {
            demotable.insert(dispensable.peer)
        }
        var refusal: GrowthRefusal?
        if dispensable == nil, !short.isEmpty {
            refusal = GrowthRefusal(
                error: .diskNearlyFull(on: short.map(\.name)), allowsRemovals: !pressures.values.contains(.exhausted))
        }
        let refuseGrowth = state.withLock { state in
            state.complaints = (view.number, Complaints(observed: demotable, demotable: demotable))
            return exchange(&state.refusal, with: refusal) == refusal ? nil : state.refuseGrowth
        }
        refuseGrowth?(refusal)
    }
}

extension LockstepError {
    fileprivate static func diskNearlyFull(on members: [String]) -> LockstepError {
        LockstepError(
            .overloaded,
            "The disk is nearly full on \(members.joined(separator: ", ")), so durable state cannot grow. Delete data, or make room on that disk."
        )
    }

    /// True if an update was refused with `overloaded` because of a member's disk, and not because of memory or load.
    public var isDiskNearlyFull: Bool {
        // Only the code and the message of an error pass between members.
        code == .overloaded && message.contains("The disk is nearly full")
    }
}
