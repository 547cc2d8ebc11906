// How the calls of a handle are made.
extension ReplicatedHandle {
    /// Returns a handle to this group whose queries are answered with the given consistency.
    public func reading(_ consistency: Consistency) -> Self {
        var group = group
        group.consistency = consistency
        return Self(group)
    }

    /// Returns a handle to this group whose calls use `timeout` in place of ``NodeConfiguration/callTimeout`` or
    /// ``ClientConfiguration/callTimeout``.
    ///
    /// ```swift
    /// let left = try await inventory.within(.milliseconds(50)).quantity(of: "bolt")
    /// ```
    ///
    /// An update that was sent and has no result by then throws ``LockstepError/Code/outcomeUnknown``: ask
    /// ``ActorHandle/outcome(of:)`` for its outcome.
    public func within(_ timeout: Duration) -> Self {
        var group = group
        group.timeout = min(max(timeout, .zero).nanoseconds, .max - 1)
        return Self(group)
    }
}
