/// A replica with the features that it has. A raw group has none, the catalogue has a state, and an actor has nearly all.
///
/// The features are found once, when the replica is made, so that a turn of the poller needs no cast.
package final class ReplicaFeatures {
    package let replica: any Replica
    let state: (any StatefulReplica)?
    let queries: (any QueryRunner)?
    let effects: (any EffectRunner)?
    let canary: (any CanaryRunner)?
    let skipper: (any MessageSkipper)?
    package let buffer: (any BufferedReplica)?
    /// The thread that runs each delivered message, after the poller has gone on. A canary has to wait for that thread.
    let thread: DedicatedThread?
    let durable: (any LoggingReplica)?
    /// The way to the replica's actor.
    let runner: (any RunnerHost)?

    init(
        _ replica: any Replica, state: (any StatefulReplica)? = nil, queries: (any QueryRunner)? = nil,
        effects: (any EffectRunner)? = nil, canary: (any CanaryRunner)? = nil, skipper: (any MessageSkipper)? = nil,
        buffer: (any BufferedReplica)? = nil, thread: DedicatedThread? = nil, durable: (any LoggingReplica)? = nil,
        runner: (any RunnerHost)? = nil
    ) {
        self.replica = replica
        self.state = state
        self.queries = queries
        self.effects = effects
        self.canary = canary
        self.skipper = skipper
        self.buffer = buffer
        self.thread = thread
        self.durable = durable
        self.runner = runner
    }

    /// The state of a replica that has a ``Backlog``.
    var awaitedState: any StatefulReplica {
        guard let state else { preconditionFailure("only a replica with a state may wait for a state") }
        return state
    }

    /// The skipper of a group whose canary has crashed.
    var requiredSkipper: any MessageSkipper {
        guard let skipper else { preconditionFailure("only a group with a canary passes over a message") }
        return skipper
    }
}
