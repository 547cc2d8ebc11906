import LockstepFabric
import Synchronization

/// Decides which thread runs a poller's loop: the poller's own, or that of a task while the poller sleeps.
///
/// The poller's thread releases the lock only to sleep. Tasks take it if it is free, and never wait for it.
/// `docs/internals/models/park-wake/loop-lock.pml` is a model of this.
final class LoopLock: Sendable {
    private enum State {
        static let free: UInt8 = 0
        static let held: UInt8 = 1
        /// The poller's thread waits for a task to release the lock.
        static let awaited: UInt8 = 2
        /// A task has released the lock to the poller's thread, and no other task may take it.
        static let handedOver: UInt8 = 3
    }

    private let state = Atomic<UInt8>(State.held)
    private let wish = Atomic<Bool>(false)
    private let sleeper = Sleeper()

    // MARK: - For tasks

    /// Returns true if the lock is free; otherwise tells the poller's thread that a task wants it.
    func ask() -> Bool {
        if state.load(ordering: .relaxed) == State.free { return true }
        if !isWanted { wish.store(true, ordering: .relaxed) }
        return false
    }

    /// Takes the lock if it is free.
    func takeIfFree() -> Bool { change(from: State.free, to: State.held) }

    // MARK: - For both

    /// Releases the lock, or hands it to the poller's thread if that waits for it.
    func letGo() {
        guard !change(from: State.held, to: State.free) else { return }
        state.store(State.handedOver, ordering: .releasing)
        sleeper.wake()
    }

    private func change(from old: UInt8, to new: UInt8) -> Bool {
        state.compareExchange(expected: old, desired: new, ordering: .acquiringAndReleasing).exchanged
    }

    // MARK: - For the thread

    /// True if a task has found the lock taken since ``forgetWish()``.
    var isWanted: Bool { wish.load(ordering: .relaxed) }

    func forgetWish() { wish.store(false, ordering: .relaxed) }

    /// Takes the lock back after a sleep, as soon as no task holds it.
    func takeBack() {
        forgetWish()
        while !takeIfFree() {
            guard change(from: State.held, to: State.awaited) else { continue }
            var wakes = sleeper.wakes
            while !change(from: State.handedOver, to: State.held) {
                sleeper.sleep(since: wakes)
                wakes = sleeper.wakes
            }
            return
        }
    }
}
