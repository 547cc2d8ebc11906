/// A replica on its way to another member. The new replica is added first, so the group never has fewer than its plan asks for.
struct ReplicaMove: Codable, Sendable {
    /// Tells the moves of a cluster apart.
    let number: UInt64
    let from: UInt64
    /// Nil if the group has one replica too many.
    let to: UInt64?
    /// True if no call of the member `from` waits for its replica any more.
    var isDrained = false
}

/// The way that a node's calls of a group take.
enum CallWay: Equatable {
    case ownReplica
    case otherMembers
    /// To other members, because this node's replica is dropped at the end of a move.
    case leavingReplica(move: UInt64)
}

extension CatalogueEntry {
    /// True if the next view would take the move a step further.
    var moveAwaitsView: Bool {
        guard stage == .active, let move else { return false }
        return move.isDrained || isPromoting || move.to.map { hosts[$0]?.status == .spare } == true
    }

    /// True while the new replica of a move is given the state. A view would start that transfer again.
    var isMovingState: Bool { stage == .active && move?.to.map { hosts[$0]?.status == .restoring } == true }

    /// True if the new replica of a durable group has caught up, and becomes a holder in the next view. That is not urgent, because
    /// the group has all its holders.
    var isPromoting: Bool {
        guard let to = move?.to, let durable, durable.stage == .established, !durable.isHolder(to), isStaying(to) else {
            return false
        }
        return replicas.allSatisfy { $0 == to || isStaying($0) && durable.isHolder($0) }
    }

    /// Returns the replicas of a new view after the next step of the move.
    mutating func advanceMove(from replicas: Set<UInt64>) -> Set<UInt64> {
        guard let move = self.move.take(), isStaying(move.from), move.to.map(mayTakeReplica) != false else {
            return replicas
        }
        guard move.isDrained else {
            self.move = move
            return replicas.union([move.to].compactMap(\.self))
        }
        // Another replica may have failed meanwhile.
        let rest = replicas.subtracting([move.from])
        guard let wanted = plan.replicaCount, rest.count(where: isStaying) >= wanted else { return replicas }
        return rest
    }

    func way(of node: UInt64) -> CallWay {
        // This node's own queue has the error for the calls.
        if disputed != nil { return .ownReplica }
        if stage == .active, audit.stopped[node] != nil { return .otherMembers }
        guard stage == .active, !plan.isEveryone, let status = hosts[node]?.status else { return .ownReplica }
        guard status == .whole else { return .otherMembers }
        guard let move, move.from == node, move.isDrained || move.to.map(hasArrived) != false else {
            return .ownReplica
        }
        return .leavingReplica(move: move.number)
    }

    /// Returns the group as a plan of moves needs it; nil if none of its replicas may move now.
    func candidate(named name: String, in view: ClusterView) -> Rebalancing.Group? {
        let isEstablished = durable == nil || durable?.stage == .established
        guard isMovable || !misplaced.isEmpty, move == nil, let count = plan.replicaCount, isSettled(in: view),
            suspension == nil, isEstablished, case let replicas = view.members.filter(isReplica),
            replicas.count >= count, replicas.allSatisfy({ isStaying($0.incarnation) })
        else { return nil }
        let spares = view.members.filter { $0.role.mayVote && !isReplica($0) && mayTakeReplica($0.incarnation) }
        return Rebalancing.Group(
            name: name, count: count, replicas: replicas.map(\.rank), spares: isMovable ? spares.map(\.rank) : [],
            misplaced: replicas.filter { !plan.admits($0) }.map(\.rank))
    }

    private func isStaying(_ node: UInt64) -> Bool { hosts[node]?.status == .whole && !isLeaving(node) }

    private func mayTakeReplica(_ node: UInt64) -> Bool {
        guard let host = hosts[node] else { return false }
        return host.isAdmitted && !host.isLeaving && !host.hasRefused && audit.stopped[node] == nil
            && canReadState(host)
    }

    /// Returns true if a member has the state, and a durable group counts on its disk.
    private func hasArrived(_ node: UInt64) -> Bool {
        hosts[node]?.status == .whole && durable.map { $0.stage == .established && $0.isHolder(node) } != false
    }
}
