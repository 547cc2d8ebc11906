import LockstepFabric
import LockstepProtocol

// The state of groups in memory, from one cluster to the next.
extension PollerLoop {
    /// Ends every group, and leaves a copy of each group in memory for the node's next incarnation.
    ///
    /// - Parameter isLastView: True if this node has accepted no successor of the view, and knows of none.
    func leaveCopies(andFail error: LockstepError, isLastView: Bool) {
        let retained = poller.retained
        let engines = groupTable.value.engines.compactMap(\.self)
        let whole = Set(engines.filter { $0.value.hasState }.map { $0.value.group })
        fail(error, deliversTheRest: false)
        guard rules.contains(.survivor) else { return }
        if ownCatalogue != nil, view.me.role == .witness {
            retained.observed.merge(catalogue.state.summaries(in: view)) { earlier, _ in earlier }
        }
        for engine in engines {
            let group = engine.value.group
            guard var summary = catalogue.state.summary(of: group, in: view) else { continue }
            let replicas = engine.value.active?.value.part.members ?? []
            guard whole.contains(group) else {
                summary.ending = isLastView ? ending : nil
                // An earlier copy is better than none.
                if retained[group]?.snapshot == nil { retained[group] = RetainedCopy(summary: summary, replicas: []) }
                continue
            }
            // Another member may have acknowledged any update that this replica has received.
            if isLastView, engine.value.runReceived() { summary.ending = ending }
            retained[group] = RetainedCopy(summary: summary, replicas: replicas)
            engine.value.takeSnapshot { [summary, endCapture = retained.beginCapture()] snapshot in
                var copy = RetainedCopy(summary: summary, replicas: replicas, snapshot: snapshot)
                copy.summary.updates = snapshot?.updates
                retained[group] = copy
                endCapture()
            }
        }
    }

    /// Lets a witness report the groups that have begun without the state that it remembers.
    func reportForgottenStates() {
        guard view.me.role == .witness, catalogue.isWhole else { return }
        for (group, earlier) in poller.retained.observed.sorted(by: { $0.key.name < $1.key.name }) {
            guard let present = catalogue.state.summary(of: group, in: view) else { continue }
            poller.retained.observed[group] = nil
            guard present.cluster != earlier.cluster, present.origin != earlier.origin else { continue }
            announce(.forgotten(group: group.name))
        }
    }

    private var ending: CopySummary.Ending? {
        guard let voters = view.voters else { return nil }
        // A majority needs every set, so any one set can show that there was none.
        let roster = voters.latest
        let members = view.members.filter { $0.voter.map { roster.addresses.contains($0.address) } == true }
        return CopySummary.Ending(
            incarnation: view.me.incarnation, founding: voters.founding, voters: Set(members.map(\.incarnation)),
            majority: roster.majority)
    }

    /// Returns the copy from which this node has to continue a group; nil if there is none, or the node has done so.
    func copyToResume(of group: GroupID) -> RetainedCopy? {
        guard catalogue.state.resumes(group, on: view.me.incarnation) else { return nil }
        return poller.retained[group]
    }
}

extension GroupEngine {
    /// Gives `body` the replica's state; nil if its thread has ended.
    fileprivate func takeSnapshot(_ body: @escaping @Sendable (ReplicaSnapshot?) -> Void) {
        // The next cluster reports the loss of a copy that cannot be taken.
        features.awaitedState.takeSnapshot { body(try? $0.get()) }
    }
}
