@_spi(Services) import Lockstep
import Synchronization

/// A thread that serves some links for as long as this object lives.
final class LinkThread: Sendable {
    private final class Flag: Sendable { let isSet = Atomic(false) }

    private let isStopped = Flag()
    private let wake: PollWake
    private let thread: ServiceThread

    /// - Parameter turn: Waits for events, and handles them. `wake` must end its wait.
    init(_ name: String, waking wake: PollWake, turn: @escaping @Sendable () -> Void) throws {
        self.wake = wake
        thread = try ServiceThread(name: name) { [isStopped] in
            while !isStopped.isSet.load(ordering: .relaxed) { turn() }
        }
    }

    deinit {
        isStopped.isSet.store(true, ordering: .relaxed)
        wake.wake()
        thread.finish()
    }
}
