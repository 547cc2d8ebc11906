extension ActorHandle where Self: ReplicatedHandle {
    /// Returns a handle whose queries see a durable group as it was after the update of a version. Version 0 is the
    /// first state.
    ///
    /// ```swift
    /// let then = try await inventory.at(version: version).quantity(of: "bolt")
    /// ```
    ///
    /// The node, or the member that a client calls, loads the nearest snapshot into another instance of the actor, and runs its log from
    /// there, on a thread of its own. It keeps two such instances while queries continue, so ascending versions are quick.
    ///
    /// A query throws ``LockstepError/Code/historyUnavailable`` if the version is still to come, or older than this node's log
    /// (``GroupOptions/SnapshotPolicy/retention``). It throws ``LockstepError/Code/unsupported`` for a group in memory, as do all other calls.
    public func at(version: UInt64) -> Self { Self(group.at(.version(version))) }
}

extension ReplicatedHandle {
    /// Returns a handle whose queries see the updates of a durable group up to a time (``UpdateContext/now``), and no others.
    ///
    /// One time is consistent across durable groups, even if clocks differ: an update has a later time than all that had run on its
    /// sender's node.
    ///
    /// An answer never changes. So a query waits until the time has come, if its deadline allows that. If the group has no later
    /// update by then, the query sends an empty one, which counts as a version. See ``at(version:)`` for costs and errors.
    public func at(time: Timestamp) -> Self { Self(group.at(.time(time))) }
}

extension Group {
    package func at(_ point: PastPoint) -> Group {
        let present = if case .past(let present, _) = way { present } else { way }
        var group = Group(.past(present, point), consistency)
        group.timeout = timeout
        return group
    }
}
