import CLockstep
import Glibc
import LockstepFabric
import Synchronization

/// A thread that blocks, as the threads of Swift's own pool must not.
package final class BlockingThread: Sendable {
    private final class Body: Sendable {
        let name: String
        let run: @Sendable () -> Void

        init(name: String, run: @escaping @Sendable () -> Void) {
            self.name = name
            self.run = run
        }
    }

    private let handle: Mutex<pthread_t?>

    package init(name: String, run: @escaping @Sendable () -> Void) throws(ThreadError) {
        precondition(name.utf8.count < 16, "the kernel refuses a thread's name of 16 bytes or more")
        let body = Unmanaged.passRetained(Body(name: name, run: run))
        var thread = pthread_t()
        let error = pthread_create(&thread, nil, Self.main, body.toOpaque())
        guard error == 0 else {
            body.release()
            throw ThreadError(errno: error)
        }
        handle = Mutex(thread)
    }

    /// Runs long work on a thread of its own, or on the calling thread if none can be created.
    package static func run(named name: String, _ body: @escaping @Sendable () -> Void) {
        do { try start(named: name, body) } catch { body() }
    }

    /// Returns the result of long work on a thread of its own.
    package static func value<Value: Sendable>(named name: String, _ body: @escaping @Sendable () -> Value) async
        -> Value
    {
        await withUnsafeContinuation { done in run(named: name) { done.resume(returning: body()) } }
    }

    /// Runs work on a thread of its own, real or simulated.
    package static func start(named name: String, _ body: @escaping @Sendable () -> Void) throws(ThreadError) {
        if let process = simulatedEnvironment { return process.run(body) }
        _ = try BlockingThread(name: name, run: body)
    }

    /// Calls `step` on a thread of its own, and again after each pause that it returns, until it returns nil. Unlike a task, the
    /// thread cannot be delayed by other code of the process.
    package static func repeating(named name: String, _ step: @escaping @Sendable () -> Duration?) throws(ThreadError) {
        // The sleep of a simulated thread has no deadline.
        guard simulatedEnvironment == nil else {
            Task { while let pause = step() { try await sleep(for: pause) } }
            return
        }
        _ = try BlockingThread(name: name) {
            let sleeper = Sleeper()
            while let pause = step() { sleeper.sleep(since: sleeper.wakes, until: pause.deadline) }
        }
    }

    /// Blocks the calling thread until another one reports the end of some work, and throws its error.
    package static func wait(_ work: (_ done: @escaping @Sendable ((any Error)?) -> Void) -> Void) throws {
        try begin(work)()
    }

    /// Begins work on another thread, and returns the closure that waits for it.
    package static func begin(_ work: (_ done: @escaping @Sendable ((any Error)?) -> Void) -> Void) -> () throws -> Void
    {
        let sleeper = Sleeper()
        let reply = PendingReply()
        work { error in
            if let error { reply.fail(error) } else { reply.succeed(()) }
            sleeper.wake()
        }
        return {
            while case let wakes = sleeper.wakes, !reply.isAnswered { sleeper.sleep(since: wakes) }
            try reply.outcome(as: Void.self)
        }
    }

    private typealias Main = @convention(c) (UnsafeMutableRawPointer?) -> UnsafeMutableRawPointer?

    private static let main: Main = { argument in
        if let argument {
            let body = Unmanaged<Body>.fromOpaque(argument).takeRetainedValue()
            lockstep_name_thread(body.name)
            body.run()
        }
        return nil
    }

    /// Waits for the thread's end; on the thread itself, only detaches it.
    package func finish() {
        let thread = handle.withLock { handle in
            defer { handle = nil }
            return handle
        }
        guard let thread else { return }
        if pthread_equal(thread, pthread_self()) != 0 {
            pthread_detach(thread)
        } else {
            pthread_join(thread, nil)
        }
    }

    deinit {
        if let thread = handle.withLock({ $0 }) { pthread_detach(thread) }
    }
}

/// The process may start no more threads.
package struct ThreadError: Error, CustomStringConvertible {
    package let errno: Int32

    package var description: String {
        "A thread cannot be started: \(String(cString: strerror(errno))). Raise the limit on threads of this process."
    }
}

/// The calling thread, as a number that no other living thread has.
package func currentThread() -> UInt { UInt(pthread_self()) }
