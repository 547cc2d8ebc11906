import CLockstep

/// Modules that this program may be linked with. Nothing here imports them, so nothing here waits for them when it is compiled.
enum LinkedModules {
    /// The connections between hosts.
    ///
    /// - Throws: ``LockstepError/Code/invalidConfiguration`` without `LockstepNetwork`.
    static func network() throws(LockstepError) -> any StreamNetwork {
        guard let network = object(lockstep_linked_network()) as? any StreamNetwork else {
            throw LockstepError(
                .invalidConfiguration,
                """
                This program is linked without `LockstepNetwork`, which connects hosts. Add the product `Lockstep` to the \
                dependencies of its target, or leave out `listen` and `seeds` to stay on one host.
                """
            )
        }
        return network
    }

    /// The listener for the shutdown of a service group; nil without `LockstepServiceLifecycle`.
    static var shutdown: (any ShutdownListener)? { object(lockstep_linked_shutdown()) as? any ShutdownListener }

    /// Returns the object that a function of `lockstep_linked.h` points to.
    static func object(_ pointer: UnsafeRawPointer?) -> AnyObject? {
        pointer.map { Unmanaged.fromOpaque($0).takeUnretainedValue() }
    }
}

/// Observes the shutdown of the service group in which a task runs.
package protocol ShutdownListener: AnyObject, Sendable {
    /// Runs `body`, and cancels it when the group shuts down.
    func cancelWhenShuttingDown(_ body: @escaping @Sendable () async -> Void) async
}
