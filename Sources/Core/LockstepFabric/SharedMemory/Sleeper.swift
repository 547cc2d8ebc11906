import CLockstep

/// A word of its own on which a thread sleeps until another thread of the process wakes it.
///
/// `@unchecked Sendable`: every access to the word is atomic.
package final class Sleeper: @unchecked Sendable {
    private let address: UnsafeMutablePointer<UInt32>
    private let word: FutexWord

    package init() {
        address = .allocate(capacity: 1)
        address.initialize(to: 0)
        word = FutexWord(address)
    }

    deinit { address.deallocate() }

    /// A value that changes with each wake-up. Read it before the last check for work.
    package var wakes: UInt32 { word.value }

    package func wake() {
        word.raise()
        word.wake()
    }

    /// Sleeps until a wake-up or the deadline, in nanoseconds of the monotonic clock. Returns at once if there was a
    /// wake-up since `wakes` was read.
    package func sleep(since wakes: UInt32, until deadline: Int64? = nil) {
        if !lockstep_sleep_simulated(address, wakes) { WaitSet([(WatchedWord(address), wakes)]).wait(until: deadline) }
    }
}
