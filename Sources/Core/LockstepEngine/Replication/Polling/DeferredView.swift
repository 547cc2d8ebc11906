/// The wish of the groups for the end of the present view, and the timers that limit this node's part in its delay. It lives on the
/// thread of the first poller.
final class DeferredView {
    private let waitLimits: ViewWaitLimits
    private let poller: Poller
    private var wish = ViewWish()
    private var replicasTimer: Task<Void, any Error>?
    private var holdersTimer: Task<Void, any Error>?

    init(_ waitLimits: ViewWaitLimits, on poller: Poller) {
        self.waitLimits = waitLimits
        self.poller = poller
    }

    /// Follows a change of some groups, or of all groups for nil. Returns true if the view should end now.
    func follow(_ catalogue: CatalogueState, changed: Set<GroupID>?, in view: ClusterView) -> Bool {
        if !wish.isUrgent { wish.add(catalogue.viewWish(in: view, of: changed)) }
        if wish.isDue(in: catalogue) {
            wish = .urgent
            return true
        }
        if replicasTimer == nil, wish.newReplicas.contains(view.me.incarnation) {
            replicasTimer = end(view.number) { [waitLimits] in try await waitLimits.waitForPause() }
        }
        if holdersTimer == nil, wish.newHolders.contains(view.me.incarnation) {
            holdersTimer = end(view.number) { [waitLimits] in try await waitLimits.waitForLimit() }
        }
        return false
    }

    private func end(_ view: UInt64, after wait: @escaping @Sendable () async throws -> Void) -> Task<Void, any Error> {
        Task { [poller] in
            try await wait()
            poller.run { $0.announce(.overdue(view: view)) }
        }
    }

    /// Forgets the wish and stops the timers, because the view has ended.
    func reset() {
        wish = ViewWish()
        replicasTimer.take()?.cancel()
        holdersTimer.take()?.cancel()
    }
}
