/// A replicated actor that is notified of every change among its replicas.
///
/// ```swift
/// @Replicated
/// distributed actor Locks: ViewAware {
///     private var holders: [String: UInt64] = [:]
///
///     distributed func take(_ lock: String) -> Bool {
///         guard holders[lock] == nil else { return false }
///         holders[lock] = context.caller.incarnation
///         return true
///     }
///
///     func viewChanged(_ view: GroupView) {
///         let gone = Set(view.gone.map(\.incarnation))
///         holders = holders.filter { !gone.contains($0.value) }
///     }
/// }
/// ```
public protocol ViewAware: ReplicatedActor {
    /// Handles a new view of the group, with different replicas or the same ones.
    ///
    /// The call is an update of its own, which no member sends: it runs on every replica that has the state, after
    /// every update of the previous view and before any of the new one. So it may change the replicated state and
    /// schedule effects. Its `context` has the time at which the change was proposed, a ``UpdateContext/version`` of
    /// its own, and the first replica as caller. A replica that is new gets a state in which it has run already.
    ///
    /// The method runs from the second view of a group on, and only in views in which every replica's release has it.
    func viewChanged(_ view: GroupView)
}

extension ViewAware {
    /// Runs the actor's own method in its isolation.
    nonisolated func note(_ view: GroupView) { inIsolation { $0.viewChanged(view) } }
}
