import LockstepFabric
import LockstepProtocol

/// A node's records of the incarnations whose connections and memory it has yet to release.
struct DepartedNodes {
    /// The time between two sweeps, in nanoseconds.
    static let sweepInterval: Int64 = 1_000_000_000

    /// The members of the view before the last one that began. The pollers may still read their memory.
    var previousMembers: [MemberRecord] = []
    /// The time at which the connections to each former member are closed, by incarnation.
    var closingTimes: [UInt64: Int64] = [:]
    /// The incarnations that were dead or out of reach at the last sweep.
    var gone: Set<UInt64> = []
    var nextSweep: Int64 = 0
}

// Closes the connections to former members and learners, and releases their memory.
extension Membership {
    /// Notes the members that a view has left out, and releases the nodes that were gone in the view before.
    func releaseDeparted(after installation: Installation) {
        // Not at once: an excluded member learns from the others' rows that it is out.
        let closingTime = StreamLimits(standstill: configuration.standstillLimit).long.deadline
        for member in installation.previous.members where installation.view.rank(of: member) == nil {
            departed.closingTimes[member.incarnation] = closingTime
        }
        departed.previousMembers = installation.previous.members
        release(goneNodes, keeping: installation.view.members)
    }

    /// Closes connections and releases memory between view changes, because a learner comes and goes without a view change.
    func sweepDeparted(at time: Int64) {
        guard time >= departed.nextSweep else { return }
        departed.nextSweep = time + DepartedNodes.sweepInterval
        for (node, closingTime) in departed.closingTimes where closingTime <= time {
            departed.closingTimes[node] = nil
            closeConnections(to: node)
        }
        let gone = goneNodes
        let longGone = gone.filter { departed.gone.contains($0.incarnation) }
        departed.gone = Set(gone.map(\.incarnation))
        for record in gone where !isMember(record) { rendezvous.mesh.closeIfBroken(record.incarnation) }
        if machine.role == .learner, longGone.contains(where: { isMember($0) }) {
            // The member has released this learner, or soon will, so only a new incarnation can be admitted.
            return failJoining(Rendezvous.TryAgain())
        }
        // A view change may admit a learner that has just died, and the next change must know of that death.
        if !machine.isChangingView { release(longGone, keeping: machine.view.members + neededMembers) }
    }

    /// The nodes that are dead, have lost their connection, or have lost their place to a newcomer.
    private var goneNodes: [MemberRecord] {
        displaced + places.values.filter { dead.contains($0.incarnation) || fabric.life(of: $0.peer) == .lost }
    }

    private func release(_ records: [MemberRecord], keeping members: [MemberRecord]) {
        let kept = Set((members + departed.previousMembers).map(\.incarnation))
        for record in records where !kept.contains(record.incarnation) {
            if places[record.peer] == record {
                _ = fabric.disconnect(record.peer)
                places[record.peer] = nil
            }
            displaced.removeAll { $0 == record }
            closeConnections(to: record.incarnation)
            noteEnd(of: record.incarnation)
            machine.noteForgotten(record.peer, incarnation: record.incarnation)
            peerMemories[record.incarnation] = nil
            dead.remove(record.incarnation)
            renewed.remove(record.incarnation)
        }
    }

    /// Closes the connections to a node of another host. If the node still runs, it may connect again to ask for the view.
    private func closeConnections(to node: UInt64) {
        guard let memory = peerMemories[node] as? any RemoteMemory else { return }
        memory.close()
        rendezvous.mesh.closeIfBroken(node)
    }
}
