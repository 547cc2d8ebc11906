import NIOCore
import NIOPosix
import Synchronization

/// A thread with an event loop, which also runs the tasks that prefer it. Their calls of groups then stay on the thread of their
/// sockets, instead of passing through the global pool.
package final class EventLoopTasks: TaskExecutor {
    package let eventLoop = MultiThreadedEventLoopGroup(numberOfThreads: 1).next()

    /// The time for which no turn is due. SwiftNIO reads its sockets only when it has no task to run.
    private static let turnPause = TimeAmount.microseconds(50)

    private struct Turn { let run: @Sendable () -> Void }

    private let nextTurns = Mutex<[Turn]>([])

    package init() {}

    /// Runs the next turn of a busy client after the loop has read its sockets. Call it on the loop's thread.
    ///
    /// All busy clients share one pause, which begins again with each of them. Otherwise each would run in the pause of another.
    package func afterReadingSockets(_ turn: @escaping @Sendable () -> Void) {
        let count = nextTurns.withLock { turns in
            turns.append(Turn(run: turn))
            return turns.count
        }
        eventLoop.scheduleTask(in: Self.turnPause) { [self] in
            for turn in nextTurns.withLock({ $0.count == count ? exchange(&$0, with: []) : [] }) { turn.run() }
        }
    }

    package func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        eventLoop.execute { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }
}
