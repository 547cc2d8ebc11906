/// The replicas of a group in a view, equal on all of them.
public struct GroupView: Sendable, Hashable {
    /// The number of the view. Views in which the group was not active are skipped.
    public let number: UInt64
    /// The replicas, in rank order.
    public let replicas: [ClusterView.Member]
    /// The change of replicas since the last view in which the group was active. Joining replicas are about to get the
    /// state. A demoted replica counts as silent here, since both may still run and act.
    public let change: ClusterView.Change

    /// The members that are no longer replicas, for any reason, in rank order.
    public var gone: [ClusterView.Member] { change.gone }
    /// The members that were not replicas before.
    public var joined: [ClusterView.Member] { change.joined }

    package init(number: UInt64, replicas: [ClusterView.Member], change: ClusterView.Change) {
        self.number = number
        self.replicas = replicas
        self.change = change
    }

    /// - Parameters:
    ///   - view: The view of the cluster, which is not its first.
    ///   - replicas: The replicas in it.
    ///   - former: The replicas of the last view in which the group was active, by incarnation.
    ///   - changes: How the cluster's views have changed since then; nil if that was the view before.
    package init?(
        _ view: ClusterView, _ replicas: [ClusterView.Member], former: Set<UInt64>, changes: [ClusterView.Change]? = nil
    ) {
        guard let change = view.change, !former.isEmpty else { return nil }
        let changes = changes ?? [change]
        func gone(_ members: KeyPath<ClusterView.Change, [ClusterView.Member]>) -> [ClusterView.Member] {
            changes.flatMap { $0[keyPath: members] }.filter { former.contains($0.incarnation) }
        }
        number = view.number
        self.replicas = replicas
        self.change = ClusterView.Change(
            time: change.time, joined: replicas.filter { !former.contains($0.incarnation) },
            left: gone(\.left), failed: gone(\.failed), silent: gone(\.silent) + gone(\.slow)
        )
    }
}
