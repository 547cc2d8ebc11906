/// A hold on a shared resource, which lasts until it is released.
///
/// The scoped forms, such as ``Coordination/Lock/withLock(timeout:_:)``, release by themselves, and are cancelled when the turn is
/// lost. With a `Hold`, only the ``token`` reveals the loss, and dropping the value does not release the turn.
public struct Hold: Sendable {
    /// The token that fences the holder's changes outside the cluster.
    public let token: FencingToken
    let grant: Grant
    private let gate: SharedGate

    init(_ gate: SharedGate, _ grant: Grant) {
        self.gate = gate
        self.grant = grant
        token = FencingToken(value: grant.token)
    }

    /// Releases the hold, and returns when the next waiter may have it. A second call does nothing.
    ///
    /// The hold is released even if the task is cancelled. If the cluster does not answer, this returns when the others
    /// may have taken it back by themselves (``Coordination/Options/grace``).
    public func release() async { await gate.leave(grant.ticket) }
}
