import CLockstep
import Glibc
import LockstepFabric
import Synchronization

/// Decides which thread uses the state of a loop: the loop's own thread, or another thread while the loop rests.
///
/// The loop's thread begins with the lock, and releases it only to rest. Tasks take the lock if it is free, and never sleep for it.
/// `docs/internals/models/park-wake/loop-lock.pml` is a model of this.
package final class LoopLock: Sendable {
    private enum State {
        static let free: UInt8 = 0
        static let held: UInt8 = 1
        /// The loop's thread waits for a task to release the lock.
        static let awaited: UInt8 = 2
        /// A task has released the lock to the loop's thread, and no other task may take it.
        static let handedOver: UInt8 = 3
    }

    private let state = Atomic<UInt8>(State.held)
    private let wish = Atomic<Bool>(false)
    private let sleeper = Sleeper()

    /// The number of looks at a held lock before the loop's thread sleeps. Most loans end within these few microseconds.
    private static let looksBeforeSleep = 128

    package init() {}

    // MARK: - For tasks

    /// Returns true if the lock is free; otherwise tells the loop's thread that a task wants it.
    package func ask() -> Bool {
        if state.load(ordering: .relaxed) == State.free { return true }
        if !isWanted { wish.store(true, ordering: .relaxed) }
        return false
    }

    /// Takes the lock if it is free.
    package func takeIfFree() -> Bool { change(from: State.free, to: State.held) }

    /// Takes the lock if it becomes free within some nanoseconds. Other threads may run meanwhile.
    package func take(within time: Int64) -> Bool {
        if takeIfFree() { return true }
        let deadline = now() + time
        while !(ask() && takeIfFree()) {
            guard now() < deadline, !lockstep_time_is_simulated() else { return false }
            sched_yield()
        }
        return true
    }

    // MARK: - For both

    /// Releases the lock, or hands it to the loop's thread if that waits for it.
    package func letGo() {
        guard !change(from: State.held, to: State.free) else { return }
        state.store(State.handedOver, ordering: .releasing)
        sleeper.wake()
    }

    private func change(from old: UInt8, to new: UInt8) -> Bool {
        state.compareExchange(expected: old, desired: new, ordering: .acquiringAndReleasing).exchanged
    }

    // MARK: - For the thread

    /// True if a task has found the lock taken since ``forgetWish()``.
    package var isWanted: Bool { wish.load(ordering: .relaxed) }

    package func forgetWish() { wish.store(false, ordering: .relaxed) }

    /// Takes the lock back after a sleep, as soon as no task holds it.
    package func takeBack() {
        forgetWish()
        for _ in 0..<Self.looksBeforeSleep {
            if state.load(ordering: .relaxed) == State.free { break }
            lockstep_pause()
        }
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
