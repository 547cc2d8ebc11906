import LockstepServing
import NIOCore

/// The one thread on which the Redis servers of a process read, write and keep all their state.
@globalActor
actor RedisLoop {
    static let shared = RedisLoop()
    private static let tasks = EventLoopTasks()
    static let eventLoop = tasks.eventLoop
    private static let executor = eventLoop.executor

    nonisolated var unownedExecutor: UnownedSerialExecutor { Self.executor.asUnownedSerialExecutor() }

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

    /// Runs `body` at a time, unless the result is cancelled before.
    static func schedule(at time: NIODeadline, _ body: @escaping @RedisLoop () -> Void) -> Scheduled<Void> {
        eventLoop.scheduleTask(deadline: time) { assumeIsolated(body) }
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
