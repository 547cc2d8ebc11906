import CLockstep
import DequeModule
import Lockstep
import Synchronization

/// A simulated process's replacement for Swift's thread pool, timers and random numbers.
///
/// One thread steps all of a simulation. It enters a process before it runs any code of it, and lets the tasks of the process go
/// on one piece after the other.
package final class SimulatedProcess: Environment {
    private struct State {
        var jobs: Deque<Job> = []
        var threads: [SimulatedThread] = []
        var alarms: [Alarm] = []
        var hasEnded = false
        var random: UpdateContext.Random
    }

    /// A piece of a task, as the Swift runtime represents it.
    private struct Job: @unchecked Sendable {
        let pointer: UnsafeMutableRawPointer
    }

    /// A task that sleeps.
    private struct Alarm {
        let deadline: Int64
        let reply: PendingReply
    }

    private let state: Mutex<State>
    /// The seed of the process, which for a node is its incarnation.
    package let seed: UInt64

    /// - Parameter seed: Decides the random numbers of the process.
    package init(seed: UInt64) {
        state = Mutex(State(random: UpdateContext.Random(seed: seed)))
        self.seed = seed
        _ = Self.takesJobs
    }

    /// The process whose code runs on this thread; nil outside a simulation.
    package static var current: SimulatedProcess? { lockstep_simulated_process().map(process) }

    private static func process(_ pointer: UnsafeMutableRawPointer) -> SimulatedProcess {
        Unmanaged<SimulatedProcess>.fromOpaque(pointer).takeUnretainedValue()
    }

    /// Runs this process from now on, at a time of its clocks.
    package func enter(at time: Int64) {
        lockstep_simulate_time(time)
        lockstep_simulate_process(Unmanaged.passUnretained(self).toOpaque())
    }

    // MARK: - Tasks

    /// Made once: tasks run in the process that has begun them, except tasks that prefer an executor.
    private static let takesJobs: Void = lockstep_simulate_jobs { process, job in
        guard let process, let job else {
            preconditionFailure("a task of a simulation must begin in one of its processes")
        }
        let piece = Job(pointer: job)
        SimulatedProcess.process(process).state.withLock { $0.jobs.append(piece) }
    }

    /// True if a task or a thread can go on.
    package var isWorkLeft: Bool { state.withLock { !$0.jobs.isEmpty || $0.threads.contains(where: \.mayGoOn) } }

    /// Lets the next task go on until it waits, or a thread if there is none; false if no thread can run either.
    package func runNext() -> Bool {
        if let job = state.withLock({ $0.jobs.popFirst() }) {
            lockstep_run_job(job.pointer)
            return true
        }
        guard let thread = state.withLock({ $0.threads.first(where: \.mayGoOn) }) else { return false }
        thread.goOn()
        guard thread.hasEnded else { return true }
        state.withLock { state in
            state.threads.removeAll { $0 === thread }
            // A thread's sleep has no deadline here. So a thread that polls for the work of another thread looks again now.
            for other in state.threads { other.wake() }
        }
        return true
    }

    /// Runs work that may block on a thread of its own.
    package func run(_ body: @escaping @Sendable () -> Void) {
        let thread = SimulatedThread(of: self, body)
        state.withLock { $0.threads.append(thread) }
    }

    // MARK: - Timers

    /// The time at which the next task wakes up; nil if none sleeps.
    package var deadline: Int64? { state.withLock { $0.alarms.lazy.map(\.deadline).min() } }

    /// Wakes the tasks whose time has come.
    package func wakeSleepers() {
        let time = now()
        let due = state.withLock { state in
            state.alarms.removeAll(where: \.reply.isAnswered)
            let due = state.alarms.filter { $0.deadline <= time }
            state.alarms.removeAll { $0.deadline <= time }
            return due
        }
        for alarm in due.sorted(by: { $0.deadline < $1.deadline }) { alarm.reply.succeed(()) }
    }

    package func sleep(for duration: Duration) async throws {
        let reply = PendingReply(onCancel: .ends)
        let hasEnded = state.withLock { state in
            if !state.hasEnded { state.alarms.append(Alarm(deadline: duration.deadline, reply: reply)) }
            return state.hasEnded
        }
        if hasEnded { throw CancellationError() }
        try await reply.value(as: Void.self)
    }

    /// Lets all tasks come to their end: sleeping tasks are woken as if they were cancelled.
    package func end() {
        let alarms = state.withLock { state in
            defer { state.alarms = [] }
            state.hasEnded = true
            return state.alarms
        }
        for alarm in alarms { alarm.reply.fail(CancellationError()) }
        while runNext() {}
    }

    package func nextRandom() -> UInt64 { state.withLock { $0.random.next() } }

    // MARK: - The simulation

    /// Runs a simulation on a thread of its own, and returns its result: tasks must not run inside another task.
    package static func runAlone<Value: Sendable>(_ body: @escaping @Sendable () -> Value) -> Value {
        let outcome = Mutex<Value?>(nil)
        do {
            let thread = try BlockingThread(name: "lockstep-sim") {
                outcome.withLock { $0 = body() }
                lockstep_simulate_time(0)
            }
            thread.finish()
        } catch {
            preconditionFailure("a simulation needs a thread: \(error)")
        }
        guard let value = outcome.withLock({ $0 }) else { preconditionFailure("a thread that has ended has run") }
        return value
    }
}
