import LockstepFabric

// The faults and the time of a test cluster of `LockstepTesting`.
extension Node {
    /// Ends nodes of this process as a power failure would: they hand over nothing, and no log learns of another node's end.
    package static func crash(_ nodes: [Node]) async {
        for node in nodes { node.membership.resources.pollers.log?.end(because: .hasLeft) }
        for node in nodes { await node.membership.leave(isAbrupt: true) }
        for node in nodes { await node.leave() }
    }

    /// True once the node has left or failed for good.
    package var hasEnded: Bool { lifecycle.monitor.readiness.state == .out }

    /// Returns the present condition of each group on this node; none unless the node is a member.
    package func groupStates() async -> [NodeReport.Group.State] {
        var states: [NodeReport.Group.State] = []
        for channel in lifecycle.incarnation.registry.hosted {
            if let state = await channel.state { states.append(state) }
        }
        return states
    }

    /// Moves the time of this node's groups to the clock of its ``TestHooks``, and proposes the timers that are due then.
    ///
    /// - Returns: The work of the active replicas: the time until their next timer, which is not positive if that timer has
    ///   still to run, and the number of their pending effects.
    package func followTestClock() async -> (nextTimer: Duration?, effects: Int) {
        let registry = lifecycle.incarnation.registry
        await membership.followTestClock()
        var dues = [Timestamp]()
        var effects = 0
        for channel in registry.hosted where await channel.state == .active {
            // A raw group has no work, and neither has a replica that has just ended.
            guard let work = try? await channel.onActor({ ($0.replanTimers(), $0.effectCounts.outbox) }) else {
                continue
            }
            effects += work.1
            guard let due = work.0 else { continue }
            dues.append(due)
            channel.queue.poller.run { [groupIndex = channel.groupIndex] loop in
                loop.groupTable.value[groupIndex]?.value.driveEffects()
                loop.groupTable.value.noteAwaited(groupIndex)
            }
        }
        return (dues.min().map { $0 - Timestamp(nanoseconds: registry.pollers.clock.nanoseconds) }, effects)
    }
}

extension Membership {
    fileprivate func followTestClock() { if ending == nil { compareClocks() } }
}

extension CallChannel {
    /// The condition of the group on this node; nil if the group has failed or the node has left.
    fileprivate var state: NodeReport.Group.State? {
        get async {
            // The poller throws only after the node has left.
            try? await onPoller { loop, groupIndex in
                loop.hasFailed(groupIndex: groupIndex)
                    ? nil : loop.groupTable.value[groupIndex]?.value.state(in: loop.view, loop.catalogue.state).0
            }
        }
    }
}
