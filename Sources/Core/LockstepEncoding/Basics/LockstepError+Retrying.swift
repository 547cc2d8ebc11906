// All code that retries decides by these properties, so that a new code is classified in one place.
extension LockstepError {
    /// True if the same call through the same handle may succeed later, without a change to the program or its configuration.
    ///
    /// Pause before you call again. If ``mayHaveRun`` is true as well, repeat only a call that may safely run twice.
    public var isTransient: Bool { !isFinal && hasTransientCause }

    /// True if the cause of the error may pass, even if this node or handle has ended for good.
    var hasTransientCause: Bool {
        switch code {
        case .overloaded, .tooManyClients, .methodUnavailable, .timedOut, .joinTimedOut, .rendezvousFailed, .lost,
            .broken, .full:
            true
        default: isUnavailable
        }
    }

    /// True if the call, or the closure that ran under a lock, may have had an effect. False if it certainly had none.
    ///
    /// The value is true for ``Code/timedOut``, because the awaited work may go on after the wait has ended. An error that your own
    /// method passes on describes the operation that threw it, and not the changes that your method made before.
    public var mayHaveRun: Bool {
        switch code {
        case .outcomeUnknown, .noAnswer, .resultTooLarge, .methodThrew, .outboxFull, .keyNotNamed, .queryChangedState,
            .timedOut, .lost, .failed:
            true
        default: followsAnEffect
        }
    }

    /// True for the transient errors that say that the group cannot be reached at present, as in a failover.
    public var isUnavailable: Bool {
        switch code {
        case .notExecuted, .outcomeUnknown, .noAnswer, .excluded, .notReplica, .groupNotActive, .groupSuspended: true
        default: false
        }
    }

    /// True if the member that was asked is out of the cluster, so that only another member or incarnation can take the call.
    public var isMemberOut: Bool { code == .excluded || code == .notMember || code == .storageFailed }

    /// True if a client's request may succeed through another member.
    public var maySucceedElsewhere: Bool {
        switch code {
        case .groupNotHosted, .notSender, .overloaded: true
        default: isUnavailable || isMemberOut
        }
    }
}
