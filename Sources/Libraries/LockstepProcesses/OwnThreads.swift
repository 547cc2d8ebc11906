import Dispatch

/// Runs each piece of a task on a thread outside the concurrency pool: for tests that block.
///
/// An exit test blocks a thread until its child has ended. On a small machine a few such tests would block the whole
/// pool, and their children would wait for ever.
package final class OwnThreads: TaskExecutor {
    package init() {}

    package func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        DispatchQueue(label: "own-thread").async { [self] in job.runSynchronously(on: asUnownedTaskExecutor()) }
    }
}
