import CLockstep
import LockstepFabric
import Synchronization

/// The executor of ``Membership``: a thread of its own, so that a slow update or a busy pool never looks like a dead node.
///
/// The thread ends when the node is out of the cluster. Later jobs get a thread for as long as they take.
final class MembershipThread: SerialExecutor {
    private let queue = Mutex(Queue())
    private let thread = Atomic<UInt>(0)
    private let waker: FabricWaker

    private static let name = "lockstep-member"
    /// The shortest time slice that the kernel knows, in nanoseconds.
    private static let slice: Int64 = 100_000
    /// The time after which jobs give way to a heartbeat. A node that returns asks for the states of all its groups at once.
    private static let jobTime = Duration.milliseconds(2)

    private struct Queue {
        var jobs: [@Sendable () -> Void] = []
        /// True from the start of the loop's thread or its first job, until no thread runs jobs any more.
        var hasThread = true
    }

    /// - Parameter waker: Ends the sleep of the loop.
    init(waker: FabricWaker) { self.waker = waker }

    /// Starts the thread with a loop, which calls ``runJobs()`` before each sleep.
    func start(_ loop: @escaping @Sendable () -> Void) throws(ThreadError) {
        _ = try BlockingThread(name: Self.name) { [self] in
            // The thread runs for microseconds and then sleeps. On busy cores it should not wait behind threads that
            // run longer: a dying process holds its core for milliseconds. A real-time priority would do more, but
            // starves all other threads on a host with hardly any processor left: the updates that the heartbeats vouch
            // for then stall. On a kernel without slices the call has no effect.
            _ = lockstep_slice(Self.slice)
            thread.store(currentThread(), ordering: .relaxed)
            loop()
            drain()
        }
    }

    /// Runs the queued jobs in their order, and leaves the rest for the next call after ``jobTime``; false if there were none.
    func runJobs() -> Bool {
        let jobs = queue.withLock { exchange(&$0.jobs, with: []) }
        guard !jobs.isEmpty else { return false }
        let deadline = Self.jobTime.deadline
        var rest = jobs[...]
        repeat { rest.removeFirst()() } while !rest.isEmpty && now() < deadline
        if !rest.isEmpty { queue.withLock { [rest] in $0.jobs.insert(contentsOf: rest, at: 0) } }
        return true
    }

    private func drain() {
        repeat {
            thread.store(currentThread(), ordering: .relaxed)
            _ = runJobs()
            thread.store(0, ordering: .relaxed)
        } while queue.withLock({ queue in
            queue.hasThread = !queue.jobs.isEmpty
            return queue.hasThread
        })
    }

    /// Queues a closure after all earlier jobs.
    func run(_ job: @escaping @Sendable () -> Void) {
        let hasThread = queue.withLock { queue in
            queue.jobs.append(job)
            return exchange(&queue.hasThread, with: true)
        }
        if hasThread { waker.wake() } else { BlockingThread.run(named: Self.name) { self.drain() } }
    }

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        run { job.runSynchronously(on: self.asUnownedSerialExecutor()) }
    }

    func asUnownedSerialExecutor() -> UnownedSerialExecutor { UnownedSerialExecutor(ordinary: self) }

    func isIsolatingCurrentContext() -> Bool? { thread.load(ordering: .relaxed) == currentThread() }

    func checkIsolated() {
        precondition(isIsolatingCurrentContext() == true, "the membership's state may be touched only on its thread")
    }
}
