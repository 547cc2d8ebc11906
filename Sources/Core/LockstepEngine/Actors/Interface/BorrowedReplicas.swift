/// The replicas that one thread reads at one moment, while their pollers wait. `docs/internals/reads.md` has the rules.
///
/// The thread must make no call until ``giveBack()``.
package struct BorrowedReplicas {
    private var pollers: [Poller] = []
    private var threads: [DedicatedThread] = []

    package init() {}

    /// Returns the state of this node's replica; nil if a linearizable read of that replica would have to wait.
    package mutating func borrow(_ group: Group<some ReplicatedActor>) -> LeasedState? {
        guard case .member(let channel) = group.way, case let queue = channel.current.queue, queue.answersByLease
        else { return nil }
        let poller = queue.poller
        if !pollers.contains(where: { $0 === poller }) {
            guard poller.beginReading() else { return nil }
            pollers.append(poller)
        }
        let state = poller.borrowState(of: queue)
        if let thread = state?.thread { threads.append(thread) }
        return state
    }

    /// Lets all replicas go on.
    package mutating func giveBack() {
        while let thread = threads.popLast() { thread.takeStateBack() }
        while let poller = pollers.popLast() { poller.endReading() }
    }
}
