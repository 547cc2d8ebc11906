import NIOCore
import NIOPosix

/// The one thread on which the Redis servers of a process read, write and keep all their state.
@globalActor
actor RedisLoop {
    static let shared = RedisLoop()
    static let eventLoop = MultiThreadedEventLoopGroup(numberOfThreads: 1).next()
    private static let executor = eventLoop.executor

    nonisolated var unownedExecutor: UnownedSerialExecutor { Self.executor.asUnownedSerialExecutor() }

    /// Runs `body` at once, for a callback of SwiftNIO on the loop's thread.
    static func assumeIsolated<Value>(_ body: @RedisLoop () throws -> Value) rethrows -> Value {
        eventLoop.preconditionInEventLoop()
        // The standard library has this function only for the main actor.
        return try withoutActuallyEscaping(body) { try unsafeBitCast($0, to: (() throws -> Value).self)() }
    }

    /// Starts a task on the loop's thread. Its calls of groups stay on that thread too, instead of passing through the global pool.
    @discardableResult
    static func start<Value: Sendable>(_ body: @escaping @RedisLoop @Sendable () async throws -> Value) -> Task<
        Value, any Error
    > {
        Task(executorPreference: LoopTasks.shared) { try await body() }
    }

    /// Runs `body` at a time, unless the result is cancelled before.
    static func schedule(at time: NIODeadline, _ body: @escaping @RedisLoop () -> Void) -> Scheduled<Void> {
        eventLoop.scheduleTask(deadline: time) { assumeIsolated(body) }
    }
}

/// Runs the parts of a task that are isolated to no actor on the loop's thread.
private final class LoopTasks: TaskExecutor {
    static let shared = LoopTasks()

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        RedisLoop.eventLoop.execute {
            job.runSynchronously(on: self.asUnownedTaskExecutor())
        }
    }
}

/// The place at which one task waits until something has happened.
@RedisLoop
final class Signal {
    private var waiting: UnsafeContinuation<Void, Never>?

    func wait() async { await withUnsafeContinuation { waiting = $0 } }

    /// Resumes the task, if it waits.
    func send() { waiting.take()?.resume() }
}
