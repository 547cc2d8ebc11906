/// An error that names its cause, the consequence for the call, and the fix.
///
/// Errors that a replicated method throws reach the caller as they are; this type is for everything else.
public struct LockstepError: Error, Sendable, CustomStringConvertible {
    /// The kind of error. More kinds may come in later releases.
    public let code: Code
    /// Sentences that name the cause and the fix.
    public let message: String
    /// The error behind this one, if there is one.
    public let cause: (any Error)?
    /// The call whose outcome is unknown, for ``Group/outcome(of:)``.
    public internal(set) var callID: CallID?
    /// For ``Code/methodThrew``, the method's error if it is `Codable`, and this program lacks its type: the mangled name of the type,
    /// and the error's encoding.
    public package(set) var encodedError: (type: String, bytes: [UInt8])?
    /// True if the error will last although its code is usually transient, as an exclusion does for a node that never rejoins.
    package var isFinal = false
    /// True if an earlier step of the operation may have had an effect, whatever the code says of the step that has failed.
    ///
    /// Set it before passing on the error of an operation with several steps. ``mayHaveRun`` is then true.
    public var followsAnEffect = false

    /// Creates an error.
    ///
    /// - Parameters:
    ///   - code: The kind of error, which decides whether callers try again.
    ///   - message: Sentences that say what happened, to which thing, and what to do.
    ///   - cause: The error that has led to this error.
    public init(_ code: Code, _ message: String, cause: (any Error)? = nil) {
        self.code = code
        self.message = message
        self.cause = cause
    }

    /// Returns the error for a call that was sent before `error` occurred.
    package static func unknown(after error: LockstepError) -> LockstepError {
        var unknown = LockstepError(
            .outcomeUnknown,
            "The call was sent and may have run. Look at the state before trying again. Cause: \(error.message)",
            cause: error)
        unknown.isFinal = error.isFinal
        return unknown
    }

    /// The message, with its code.
    public var description: String { "\(code): \(message)" }

    /// A kind of error.
    public struct Code: Hashable, Sendable, CustomStringConvertible {
        /// The name of the kind, as in the source.
        public let description: String

        package init(_ name: String) { description = name }

        /// A setting is out of its bounds, or the cluster's key or a certificate is unavailable or does not match those
        /// of the other nodes.
        public static let invalidConfiguration = Code("invalidConfiguration")
        /// This host lacks a resource that Lockstep needs: a newer kernel, memory or descriptors.
        public static let unsupportedHost = Code("unsupportedHost")
        /// Another node of the cluster has this name.
        public static let nameTaken = Code("nameTaken")
        /// The nodes run different releases, or were configured differently.
        public static let incompatible = Code("incompatible")
        /// Not all the expected nodes were found in time.
        public static let joinTimedOut = Code("joinTimedOut")
        /// The awaited event did not happen before the deadline.
        public static let timedOut = Code("timedOut")
        /// The rendezvous refused or lost this node for another reason.
        public static let rendezvousFailed = Code("rendezvousFailed")
        /// This node does not host the group.
        public static let groupNotHosted = Code("groupNotHosted")
        /// The group was deleted. The call was not executed.
        public static let groupDeleted = Code("groupDeleted")
        /// This node hosts the group already.
        public static let groupHostedTwice = Code("groupHostedTwice")
        /// Not every member hosts the group yet. The call was not executed.
        public static let groupNotActive = Code("groupNotActive")
        /// The view has too few nodes for the group's placement, or its placement is not known. The call was not executed.
        public static let groupSuspended = Code("groupSuspended")
        /// The operation needs a replica on this node, or on the member that was named, and there is none in this view. The
        /// call was not executed.
        public static let notReplica = Code("notReplica")
        /// Members give a group different placements.
        public static let placementMismatch = Code("placementMismatch")
        /// This member hosts the group without a ring of its own, so it cannot send. The call was not executed.
        public static let notSender = Code("notSender")
        /// Members host the group with actors whose methods differ.
        public static let schemaMismatch = Code("schemaMismatch")
        /// The arguments do not fit into the ring. The call was not executed.
        public static let messageTooLarge = Code("messageTooLarge")
        /// The method has run, but its result exceeds ``NodeConfiguration/valueLimitBytes`` and cannot be sent.
        public static let resultTooLarge = Code("resultTooLarge")
        /// An argument could not be encoded, and the call was not executed; or a replica's state could not be encoded.
        public static let encodingFailed = Code("encodingFailed")
        /// The arguments could not be decoded at some replica, and the call was executed on none; or a replica's
        /// snapshot could not be decoded.
        public static let decodingFailed = Code("decodingFailed")
        /// The call did not get into the order or to its member, or the query was not answered, before its deadline. It
        /// changed nothing.
        public static let notExecuted = Code("notExecuted")
        /// A query changed the state of the replica that it ran on, which now differs from the others. This is detected
        /// in debug builds only.
        public static let queryChangedState = Code("queryChangedState")
        /// A member that was asked, alone or with the others, did not answer in time, or cannot. The method may have
        /// run there.
        public static let noAnswer = Code("noAnswer")
        /// A method threw on another member, or on this one when it was asked alone or with all others. The message
        /// describes the method's error.
        public static let methodThrew = Code("methodThrew")
        /// Some member runs a release that does not have the method. The call was not executed.
        public static let methodUnavailable = Code("methodUnavailable")
        /// The call may have been executed, or may be later: it was sent and its result did not come back.
        public static let outcomeUnknown = Code("outcomeUnknown")
        /// The call has no effect on any replica, because it has ended the processes of a durable group, or of a canary
        /// (``GroupOptions/usesCanary``). Calling again may end them again.
        public static let replicaCrashed = Code("replicaCrashed")
        /// The session of a client with the group has ended: the group did not hear from the client for too long. The
        /// call was not executed.
        public static let sessionExpired = Code("sessionExpired")
        /// The group has as many sessions of clients as it can keep.
        public static let tooManyClients = Code("tooManyClients")
        /// The client's credentials do not allow the call, which was not executed.
        public static let notPermitted = Code("notPermitted")
        /// The node is at its memory limit, or too many calls wait already. The call was not executed.
        public static let overloaded = Code("overloaded")
        /// The client is closed. The call was not executed.
        public static let clientClosed = Code("clientClosed")
        /// The other members have gone on without this node. The call was not executed.
        public static let excluded = Code("excluded")
        /// Every member that had the group's state is gone.
        public static let stateLost = Code("stateLost")
        /// The replicas of the group differ, and no majority of them agrees. The call was not executed. Calls fail until an operator
        /// chooses the replica to keep: see <doc:Determinism>.
        public static let replicasDiffer = Code("replicasDiffer")
        /// The data directory cannot be read or written, is full, or hangs. A node that had joined leaves its cluster.
        public static let storageFailed = Code("storageFailed")
        /// A query asks for a version or a time that the log no longer has, or that is still to come.
        public static let historyUnavailable = Code("historyUnavailable")
        /// The actor of a key has not been created, or was deleted, and its type has a method that is marked `@Creates`. The call was
        /// not executed.
        public static let noSuchActor = Code("noSuchActor")
        /// This node has left its cluster. The call was not executed.
        public static let notMember = Code("notMember")
        /// A peer's memory holds data that no correct peer writes. The group has stopped on this node.
        public static let corruptMemory = Code("corruptMemory")
        /// The group has delivered as much as one view can count, and has stopped.
        public static let countersExhausted = Code("countersExhausted")
        /// The group has no room for the timers, calls or effects of an update.
        public static let outboxFull = Code("outboxFull")
        /// A method of a sharded actor has used a key that it had not named. An update is rolled back.
        public static let keyNotNamed = Code("keyNotNamed")
        /// The shards of an actor disagree about their slots, for example after a restore from backups of different times.
        public static let shardsInconsistent = Code("shardsInconsistent")
        /// The operation is not supported here: for example on a client, for a group in memory, or by replicated
        /// actors.
        public static let unsupported = Code("unsupported")
        /// A task asks for a lock or an office that it holds already, and would wait for itself.
        public static let reentrant = Code("reentrant")
        /// The process was out of touch with the cluster for so long that its hold, or the outcome of its wait, may be gone.
        public static let lost = Code("lost")
        /// A party that others waited for at a barrier has gone.
        public static let broken = Code("broken")
        /// Processes use one semaphore or barrier with different settings.
        public static let differs = Code("differs")
        /// More parties want to enter a double barrier than it has room for.
        public static let full = Code("full")
        /// An item of a work queue has no result, because it has failed too often, was removed, or its consumer returned none.
        public static let failed = Code("failed")
        /// An argument of a coordination primitive is out of its bounds.
        public static let invalid = Code("invalid")
    }
}

extension Error {
    /// Returns the error with the identity of its call, if it says that the outcome is unknown.
    package func naming(_ call: CallID?) -> any Error {
        guard var unknown = self as? LockstepError, unknown.code == .outcomeUnknown else { return self }
        unknown.callID = call ?? unknown.callID
        return unknown
    }
}
