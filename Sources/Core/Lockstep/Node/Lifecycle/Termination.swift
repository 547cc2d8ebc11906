import Dispatch
import Glibc
import Synchronization

/// The signal that asks a process to end.
enum Termination {
    /// True once the signal's source is registered. A signal that comes earlier is lost.
    static let isAwaited = Atomic<Bool>(false)

    /// Returns a stream of future `SIGTERM` signals; nil if other code in this process handles the signal.
    static func ofThisProcess() -> AsyncStream<Void>? {
        var action = sigaction()
        guard sigaction(SIGTERM, nil, &action) == 0, action.__sigaction_handler.sa_handler == nil else { return nil }
        return AsyncStream { continuation in
            signal(SIGTERM, SIG_IGN)
            // Dispatch synchronizes changes to a source.
            nonisolated(unsafe) let source = DispatchSource.makeSignalSource(signal: SIGTERM, queue: .global())
            source.setRegistrationHandler { isAwaited.store(true, ordering: .relaxed) }
            source.setEventHandler { continuation.yield() }
            continuation.onTermination = { _ in
                source.cancel()
                signal(SIGTERM, SIG_DFL)
            }
            source.resume()
        }
    }
}
