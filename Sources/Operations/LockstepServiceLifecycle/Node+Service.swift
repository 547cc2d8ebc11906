import Lockstep
import ServiceLifecycle

/// A node in a `ServiceGroup` stays until the group shuts down, and leaves then.
///
/// ```swift
/// let group = ServiceGroup(services: [node, scheduler], gracefulShutdownSignals: [.sigterm], logger: logger)
/// try await group.run()
/// ```
///
/// Services stop in the reverse order, so the node comes before the services that use it.
extension Node: Service {}

private final class GroupShutdown: ShutdownListener {
    static let shared = GroupShutdown()

    func cancelWhenShuttingDown(_ body: @escaping @Sendable () async -> Void) async {
        await cancelWhenGracefulShutdown(body)
    }
}

/// Gives `Lockstep` the observer of a service group's shutdown.
@_cdecl("lockstep_shutdown")
public func lockstepShutdown() -> UnsafeRawPointer {
    UnsafeRawPointer(Unmanaged.passUnretained(GroupShutdown.shared).toOpaque())
}
