import NIOCore
import NIOPosix

/// A thread with an event loop, which also runs the tasks that prefer it. Their calls of groups then stay on the thread of their
/// sockets, instead of passing through the global pool.
package final class EventLoopTasks: TaskExecutor {
    package let eventLoop = MultiThreadedEventLoopGroup(numberOfThreads: 1).next()

    package init() {}

    package func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        eventLoop.execute { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }
}
