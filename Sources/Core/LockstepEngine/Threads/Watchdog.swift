import LockstepFabric
import Synchronization

/// Watches a poller from a thread of its own, and notices when it stalls in one step: one update, or one piece of a
/// task.
package final class Watchdog: Sendable {
    private let sleeper = Sleeper()
    private let isStopped = Atomic<Bool>(false)

    /// - Parameters:
    ///   - limit: The time in which the poller is checked eight times.
    ///   - judge: Told at each look that finds the poller at the same step as the last one, and for how long. The watch ends when it
    ///     returns false.
    package init(
        _ progress: PollerProgress, limit: Duration,
        judge: @escaping @Sendable (_ step: PollerProgress.Snapshot, _ duration: Duration) -> Bool
    ) throws(LockstepError) {
        let period = max(limit.nanoseconds / Int64(StallCount.looks), 1)
        do {
            _ = try BlockingThread(name: "lockstep-watch") { [sleeper] in
                var stall = StallCount()
                while true {
                    let wakes = sleeper.wakes
                    if self.isStopped.load(ordering: .sequentiallyConsistent) { return }
                    sleeper.sleep(since: wakes, until: now() + period)
                    let snapshot = progress.snapshot
                    let looks = stall.note(snapshot)
                    guard looks > 0 else { continue }
                    guard judge(snapshot, .nanoseconds(period * Int64(looks))) else { return }
                }
            }
        } catch {
            throw LockstepError(.unsupportedHost, error.description, cause: error)
        }
    }

    /// Ends the thread.
    package func stop() {
        isStopped.store(true, ordering: .sequentiallyConsistent)
        sleeper.wake()
    }
}

/// The number of consecutive looks that found a poller at the same step.
///
/// Looks are counted, not time: if the whole process was stopped, or the watching thread ran late, that adds only one
/// look, and is not blamed on the poller.
package struct StallCount {
    package static let looks = 8

    private var last: PollerProgress.Snapshot?
    private var count = 0

    /// Records a snapshot, and returns how many looks before this one have found the same step; 0 for a poller that
    /// sleeps.
    mutating func note(_ snapshot: PollerProgress.Snapshot) -> Int {
        count = !snapshot.isParked && snapshot == last ? count + 1 : 0
        last = snapshot
        return count
    }
}
