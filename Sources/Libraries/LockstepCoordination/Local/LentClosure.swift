import Synchronization

/// A closure that a waiting caller lends to another task, so that the closure can be cancelled without its caller.
///
/// The conformance is unchecked: the closure runs in the caller's isolation, and the caller does nothing until the task has ended.
final class LentClosure<Value>: @unchecked Sendable {
    typealias Body = nonisolated(nonsending) () async throws -> Value

    private var body: Body?
    private var outcome: Result<Value, any Error> = .failure(CancellationError())

    private init(_ body: @escaping Body) { self.body = body }

    /// Runs a closure as a task that begins at once, and waits for its end. The task is cancelled with the caller.
    static func run(
        _ body: Body, in isolation: isolated (any Actor)?, cancelledBy cancellation: Cancellation
    ) async -> Result<Value, any Error> {
        await withoutActuallyEscaping(body) { body in
            let lent = LentClosure(body)
            let task = Task.immediate { await lent.run(in: isolation, cancellation) }
            cancellation.keep(task)
            await withTaskCancellationHandler {
                await task.value
            } onCancel: {
                task.cancel()
            }
            return lent.outcome
        }
    }

    private func run(in isolation: isolated (any Actor)?, _ cancellation: Cancellation) async {
        // The task may keep this object after its end, and the closure must not outlive the call.
        guard let body = body.take() else { return }
        cancellation.attachCurrentTask()
        do {
            outcome = .success(try await body())
        } catch {
            outcome = .failure(error)
        }
    }
}

/// The means to cancel a task from its first instruction on. The handle of an immediate task exists only after its first suspension.
///
/// The conformance is unchecked. The unsafe reference to the task stays valid, because the task's creator keeps the task until it
/// has given its handle to this object.
final class Cancellation: @unchecked Sendable {
    private let lock = Mutex(())
    private var task: UnsafeCurrentTask?
    private var handle: Task<Void, Never>?
    private var isCancelled = false

    func cancel() {
        // Cancellation handlers run outside the lock, since they may resume the task on this thread.
        nonisolated(unsafe) var attached: UnsafeCurrentTask?
        lock.withLock { _ in
            isCancelled = true
            attached = task
        }
        withExtendedLifetime(self) { attached?.cancel() }
    }

    /// Lets ``cancel()`` reach the calling task.
    fileprivate func attachCurrentTask() {
        lock.withLock { _ in
            withUnsafeCurrentTask { task = $0 }
            if isCancelled { task?.cancel() }
        }
    }

    fileprivate func keep(_ task: Task<Void, Never>) { lock.withLock { _ in handle = task } }
}
