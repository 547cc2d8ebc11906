import LockstepProtocol

/// The part of a replica that hides the updates which a canary has run ahead of the other replicas.
protocol CanaryRunner: AnyObject {
    /// Hides the next updates from tasks and the outside until ``showResults()``.
    func holdResults()

    /// Lets tasks and the outside see the updates that were hidden.
    func showResults()
}

/// The part of a replica that passes over the message in which a canary has crashed.
protocol MessageSkipper: AnyObject {
    /// Passes over a message that ended the process of another replica, as all replicas do.
    func skip(_ message: OrderedMulticast.Message, _ waiting: InFlight?)
}
