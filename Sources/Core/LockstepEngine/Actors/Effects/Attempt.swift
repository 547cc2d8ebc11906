/// The means to take back the work of a running method that may throw.
struct Attempt {
    /// The steps that undo the method's timers, calls and effects, the oldest first.
    var undoSteps: [(inout Effects) -> Void] = []
    /// The changes that the method has published. Readers get them only if the method returns.
    var changes: [(change: any Codable & Sendable, clients: Set<SessionKey>?)] = []
}

/// An actor of Lockstep's own services, whose updates change nothing before they have made their last check.
///
/// ``Replicated(level:)`` keeps no copy of the state for the methods of an actor that names this protocol in its declaration.
@_spi(Services)
public protocol ChecksBeforeChanging {}

extension LockstepError {
    /// Returns the error of a method that was rolled back, and so has had no effect.
    @usableFromInline
    package static func undone(_ error: any Error) -> any Error {
        guard var error = error as? LockstepError else { return error }
        error.followsAnEffect = false
        return error
    }
}
