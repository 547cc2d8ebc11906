import LockstepProtocol

/// The parts of an actor's replica, without the actor's type. They stay on the thread that runs the actor: a poller or a dedicated thread.
package final class ActorRunner: RunnerHost {
    let replica: any ActorMessageRunner
    package let queries: any QueryRunner
    let leasedReads: any LeasedReadRunner
    package let effects: any EffectRunner
    let log: any LogRunner
    let audit: any AuditRunner
    let canary: any CanaryRunner
    let comparison: any ComparisonRunner
    let skipper: any MessageSkipper

    init(
        _ replica: any ActorMessageRunner, queries: any QueryRunner, leasedReads: any LeasedReadRunner,
        effects: any EffectRunner, log: any LogRunner, audit: any AuditRunner, canary: any CanaryRunner,
        comparison: any ComparisonRunner, skipper: any MessageSkipper
    ) {
        self.replica = replica
        self.queries = queries
        self.leasedReads = leasedReads
        self.effects = effects
        self.log = log
        self.audit = audit
        self.canary = canary
        self.comparison = comparison
        self.skipper = skipper
    }

    package func command(_ body: @escaping @Sendable (ActorRunner?) -> Void) { body(self) }

    package func makeFeatures() -> ReplicaFeatures {
        ReplicaFeatures(
            replica, state: replica, queries: queries, effects: effects, canary: canary, skipper: skipper, runner: self)
    }
}

/// The poller's way to an actor, which runs on the poller itself or on a dedicated thread.
package protocol RunnerHost: AnyObject {
    var queries: any QueryRunner { get }

    var effects: any EffectRunner { get }

    /// Runs a closure on the actor's thread, after all earlier ones. It is given nil if the actor is gone.
    func command(_ body: @escaping @Sendable (ActorRunner?) -> Void)

    /// Returns the features of a group in memory that runs the actor in this way.
    func makeFeatures() -> ReplicaFeatures
}

/// The receiver of messages that were copied out of their rings.
protocol MessageRunner: AnyObject {
    /// Runs one message, and answers the calls that wait for it on this node.
    func run(_ message: OrderedMulticast.Message, _ waiting: InFlight?)
}

/// The part of an actor's replica that runs the messages and holds the state.
protocol ActorMessageRunner: MessageRunner, Replica, StatefulReplica, ActorReplicaState {
    /// Restores another replica's state on this thread. If it throws, nothing has changed.
    func restore(from snapshot: ReplicaSnapshot) throws

    /// Frees the state of a replica that this node no longer has.
    func discardState()
}
