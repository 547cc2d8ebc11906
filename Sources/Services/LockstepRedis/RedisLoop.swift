import LockstepServing
import NIOCore

/// The one thread on which the Redis servers of a process read, write and keep all their state.
@globalActor
actor RedisLoop {
    static let shared = RedisLoop()
    private static let tasks = EventLoopTasks()
    static let eventLoop = tasks.eventLoop
    private static let executor = Executor()

    nonisolated var unownedExecutor: UnownedSerialExecutor { Self.executor.asUnownedSerialExecutor() }

    /// Runs the actor's jobs as those of ``tasks``. Otherwise each `await` of a task that prefers `tasks` would go through the queue.
    private final class Executor: SerialExecutor {
        func enqueue(_ job: consuming ExecutorJob) {
            let job = UnownedJob(job)
            eventLoop.execute {
                job.runSynchronously(
                    isolatedTo: self.asUnownedSerialExecutor(), taskExecutor: tasks.asUnownedTaskExecutor())
            }
        }

        func checkIsolated() { eventLoop.preconditionInEventLoop() }
    }

    /// Runs `body` at once, for a callback of SwiftNIO on the loop's thread.
    static func assumeIsolated<Value>(_ body: @RedisLoop () throws -> Value) rethrows -> Value {
        eventLoop.preconditionInEventLoop()
        // The standard library has this function only for the main actor.
        return try withoutActuallyEscaping(body) { try unsafeBitCast($0, to: (() throws -> Value).self)() }
    }

    /// Starts a task on the loop's thread.
    @discardableResult
    static func start<Value: Sendable>(_ body: @escaping @RedisLoop @Sendable () async throws -> Value) -> Task<
        Value, any Error
    > {
        Task(executorPreference: tasks) { try await body() }
    }

    /// Runs `body` when the other clients have had their turn.
    static func afterReadingSockets(_ body: @escaping @RedisLoop () -> Void) {
        tasks.afterReadingSockets { assumeIsolated(body) }
    }

    /// Runs `body` at a time, unless the result is cancelled before.
    static func schedule(at time: NIODeadline, _ body: @escaping @RedisLoop () -> Void) -> Scheduled<Void> {
        eventLoop.scheduleTask(deadline: time) { assumeIsolated(body) }
    }
}

extension TimeAmount {
    /// Creates a time that a client has asked for. It is at most 35 years, so that a deadline in nanoseconds cannot overflow.
    init(clampingMilliseconds milliseconds: Int) { self = .milliseconds(Int64(min(milliseconds, 1 << 40))) }
}

/// The place at which one task waits until something has happened.
@RedisLoop
final class Signal {
    private var waiting: UnsafeContinuation<Void, Never>?
    /// True if a signal has come while no task waited. A task may be suspended between its look at a condition and its wait.
    var isPending = false

    /// Waits for the next signal, unless one is pending.
    func wait() async {
        await withUnsafeContinuation { if exchange(&isPending, with: false) { $0.resume() } else { waiting = $0 } }
    }

    func send() { if let task = waiting.take() { task.resume() } else { isPending = true } }
}
