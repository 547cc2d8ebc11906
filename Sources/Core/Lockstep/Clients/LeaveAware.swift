/// A worker that must end its work before its node leaves the cluster, such as a server that still owes replies.
///
/// The node finds a value of ``Node/nodeLocal(_:)`` automatically. Pass any other worker to ``Node/beforeLeaving(waitFor:)``.
@_documentation(visibility: internal)
public protocol LeaveAware: Sendable {
    /// Returns when the node may leave, after a bounded time.
    func prepareToLeave() async
}
