import CLockstepLibrary
import Dispatch
import Lockstep
import LockstepCollectives
import Synchronization

/// A thing that an operation has opened, such as a client or a hold.
protocol Resource: Sendable {
    /// Gives the thing up. It may be called more than once.
    func close() async throws
}

extension Resource {
    func close() async throws {}
}

/// The end of an operation. `lockstep_result` explains the properties.
struct Outcome: Sendable {
    var opened: (any Resource)?
    var value: [UInt8] = []
    var payload: ElementBuffer?
    /// Memory that the caller uses until it frees the handle.
    var memory: (any Sendable)?
    var number: UInt64 = 0
    var cursor = lockstep_cursor()
    var error: (any Error)?
    /// Runs when the caller gets this outcome for the first time.
    var whenRead: (@Sendable () -> Void)?
}

/// One task for a caller in C.
///
/// The operation is its task's executor, and lends the task the thread that waits for it. That saves two wake-ups of another thread for
/// each call. While no thread waits, the task runs on the global queue.
final class Operation: TaskExecutor {
    typealias Body = @Sendable () async throws -> Outcome

    struct Traits {
        /// True if the task computes so little that it may run in an event loop, and in the function that begins it.
        var isBrief = false
        /// True if the task uses the caller's memory.
        var borrows = false
        /// Another executor for the task.
        var executor: (any TaskExecutor)?
    }

    private struct State {
        var task: Task<Void, Never>?
        var jobs: [UnownedJob] = []
        var waiters: [DispatchSemaphore] = []
        var queue: CompletionQueue?
        var result: CResult?
        var isBeginning = true
        var isRead = false
        var isFreed = false
    }

    let handle: UInt64
    private let traits: Traits
    private let state = Mutex(State())

    init(_ handle: UInt64, _ traits: Traits, _ body: @escaping Body) {
        self.handle = handle
        self.traits = traits
        let task = Task.detached(executorPreference: traits.executor ?? self) { [self] in
            do { end(with: try await body()) } catch { end(with: Outcome(error: error)) }
        }
        state.withLock { if $0.result == nil { $0.task = task } }
        if traits.isBrief { runJobs() }
        state.withLock { $0.isBeginning = false }
        handOverJobs()
    }

    init(_ handle: UInt64, endedWith outcome: Outcome) {
        self.handle = handle
        traits = Traits()
        state.withLock { $0.result = CResult(outcome) }
    }

    var result: CResult? { state.withLock(\.result) }

    private func end(with outcome: Outcome) {
        let result = CResult(outcome)
        let (waiters, queue, isFreed) = state.withLock { state in
            state.result = result
            state.task = nil
            return (state.waiters, state.queue.take(), state.isFreed)
        }
        for waiter in waiters { waiter.signal() }
        queue?.put(.ended(handle))
        if isFreed { closeInBackground() }
    }

    // MARK: - Running the task

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        state.withLock { $0.jobs.append(job) }
        handOverJobs()
    }

    /// Lets a waiting thread, the event loop or the global queue run the jobs.
    private func handOverJobs() {
        guard
            let (waiter, queue) = state.withLock({
                $0.jobs.isEmpty || $0.isBeginning ? nil : ($0.waiters.first, $0.queue)
            })
        else { return }
        if let waiter {
            waiter.signal()
        } else if !traits.isBrief || queue?.put(.work(self)) != true {
            DispatchQueue.global().async(execute: runJobs)
        }
    }

    @Sendable func runJobs() {
        while let job = state.withLock({ $0.jobs.isEmpty ? nil : $0.jobs.removeFirst() }) {
            job.runSynchronously(on: asUnownedTaskExecutor())
        }
    }

    // MARK: - For the caller

    /// Returns nil if the operation has not ended within the timeout.
    func wait(upTo timeout: Duration?) -> CResult? {
        if timeout != .zero, result == nil {
            let waiter = DispatchSemaphore(value: 0)
            let deadline = timeout.map { DispatchTime.now() + .nanoseconds(Int($0.nanoseconds)) }
            state.withLock { $0.waiters.append(waiter) }
            repeat { runJobs() } while result == nil && waiter.wait(timeout: deadline ?? .distantFuture) == .success
            state.withLock { $0.waiters.removeAll { $0 === waiter } }
            handOverJobs()
        }
        guard let result else { return nil }
        if let whenRead = result.outcome.whenRead, !state.withLock({ exchange(&$0.isRead, with: true) }) { whenRead() }
        return result
    }

    func notify(_ queue: CompletionQueue) {
        let hasEnded = state.withLock { state in
            if state.result == nil { state.queue = queue }
            return state.result != nil
        }
        if hasEnded { queue.put(.ended(handle)) }
    }

    func cancel() { state.withLock(\.task)?.cancel() }

    func free() {
        let hasEnded = state.withLock { state in
            state.isFreed = true
            state.queue = nil
            return state.result != nil
        }
        guard !hasEnded else { return closeInBackground() }
        cancel()
        if traits.borrows { _ = wait(upTo: nil) } else { handOverJobs() }
    }

    private func closeInBackground() {
        // The caller has freed the handle, so an error has no receiver. `lockstep_close` is the call that reports errors.
        if let opened = result?.outcome.opened { Task.detached { try? await opened.close() } }
    }
}
