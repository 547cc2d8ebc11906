import Synchronization

/// Work that a replica leaves to another thread, because its poller would serve no call meanwhile. The replica polls for the result.
///
/// Replicas finish at different times. So a poll may decide what a message says, but never how the state changes.
final class BackgroundWork<Value: Sendable> {
    typealias Work = @Sendable () -> Value

    private final class Job: Sendable {
        private enum State {
            case pending(Work)
            case done(Value)
        }

        let start = now()
        /// The nanoseconds from ``start`` to the end of the work; negative before that end.
        let duration = Atomic<Int64>(-1)
        private let state: Mutex<State>

        init(_ work: @escaping Work) { state = Mutex(.pending(work)) }

        /// Returns the result. Does the work, or waits for the thread that is doing the work.
        func finish() -> Value {
            state.withLock { state in
                switch state {
                case .done(let value): return value
                case .pending(let work):
                    let value = work()
                    state = .done(value)
                    duration.store(now() - start, ordering: .releasing)
                    return value
                }
            }
        }
    }

    private var job: Job?
    /// The last job, as long as its thread runs. A replay discards jobs faster than they end, and must not run them all at once.
    private weak var lastJob: Job?

    /// True if a poll has started the work.
    var hasBegun: Bool { job != nil }

    /// The microseconds after which the next poll is due.
    var pause: Int { Int(pollPause(since: lastJob?.start ?? now()).nanoseconds / 1000) }

    /// Returns the result; nil if the work has not ended. The first poll starts the work that `prepare` returns.
    ///
    /// - Parameters:
    ///   - inline: True to do the work on this thread.
    ///   - stretch: The multiple of the work's duration for which the result is held back.
    func poll(inline: Bool, stretch: Int64 = 1, prepare: () -> Work) -> Value? {
        if lastJob == nil {
            let work = prepare()
            let started = Job { [scope = ReferenceScope.current] in if let scope { scope.run(work) } else { work() } }
            job = started
            lastJob = started
            if !inline { BlockingThread.run(named: MoveWork.threadName) { _ = started.finish() } }
        }
        guard let job else { return nil }
        let duration = job.duration.load(ordering: .acquiring)
        let isReady = duration >= 0 && now() >= job.start + stretch * duration
        return inline || isReady ? job.finish() : nil
    }

    /// Waits for the result, and discards the work. Returns nil if the work has not begun.
    func take() -> Value? { job.take()?.finish() }

    /// Lets the next poll start new work.
    func discard() { job = nil }
}
