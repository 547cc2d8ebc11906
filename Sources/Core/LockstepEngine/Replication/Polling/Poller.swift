import CLockstep
import DequeModule
import Glibc
import LockstepFabric
import Synchronization

/// A thread that moves the bytes of its groups and runs their replicas: an update is a synchronous call on the
/// thread that received it.
///
/// It is the executor of the replicas it hosts, so that their isolation is that thread. Between turns it runs a
/// bounded number of jobs. With nothing to do it spins for a moment if it owns its core (``Spinner``), and then
/// sleeps and costs nothing.
package final class Poller: SerialExecutor {
    /// Jobs of actors and tasks that run between two turns.
    static let jobsPerTurnMax = 256
    /// The nanoseconds for which a reader waits for the end of a turn. A query that the poller answers takes about as long.
    private static let readerPatience: Int64 = 200_000

    /// The index among the node's pollers.
    package let index: Int
    package let home: PollerHome
    /// The poller's current activity.
    package let progress = PollerProgress()
    package let lease: Lease
    let lags: LagBoard
    /// ``NodeConfiguration/spinTime``, in nanoseconds.
    let spinTime: Int64?
    /// The things that the node keeps for its next incarnation.
    let retained: RetainedState
    let loopLock = LoopLock()
    /// Decides which thread may touch the replicas. The poller releases this lock between turns too, for threads that only read.
    let stateLock = LoopLock()
    /// The value of `thread` before the present reader has come. Only the holder of the state lock touches it.
    private nonisolated(unsafe) var threadBeforeReader: UInt = 0
    private let inbox = Mutex(Inbox())
    private let waker: FabricWaker
    /// The thread that runs jobs now: the poller's, that of a task that borrows the loop, or, after the poller has
    /// ended, the one that runs the remaining jobs.
    private let thread = Atomic<UInt>(0)
    /// The loop, which the poller's thread retains. Only the holder of the loop lock touches it.
    private nonisolated(unsafe) var loop: Unmanaged<PollerLoop>?

    /// True if the inbox may hold work; read without a lock in every turn.
    private let hasWork = Atomic<Bool>(false)

    private struct Inbox {
        var work = Work()
        var hasEnded = false
        var isDraining = false
    }

    /// A piece of an actor's work or of a task's.
    struct Job {
        let job: UnownedJob
        /// The task executor of a job that only prefers this thread; nil for a job that is isolated to the poller.
        let preference: UnownedTaskExecutor?
    }

    /// The work that other threads have queued for the poller.
    struct Work {
        var commands: [@Sendable (PollerLoop) -> Void] = []
        /// Groups that have messages to send.
        var groupIndices: [Int] = []
        var jobs: Deque<Job> = []
    }

    init(
        index: Int = 0, home: PollerHome = PollerHome(), waker: FabricWaker, lease: Lease = Lease(),
        lags: LagBoard = LagBoard(), retained: RetainedState = RetainedState(), spinTime: Duration? = nil
    ) {
        self.spinTime = spinTime?.nanoseconds
        self.retained = retained
        self.lags = lags
        self.index = index
        self.home = home
        self.waker = waker
        self.lease = lease
    }

    // MARK: - From any thread

    /// Runs a command on the poller's thread; false if it has ended.
    @discardableResult
    package func run(_ command: @escaping @Sendable (PollerLoop) -> Void) -> Bool {
        leave { $0.commands.append(command) }
    }

    /// Notes that a group has messages to send.
    func mark(_ groupIndex: Int) {
        if withLoopHere({ $0.mark(groupIndex) }) == nil { leave { $0.groupIndices.append(groupIndex) } }
    }

    /// Turns a group for a task that is about to wait for `reply`, if the task runs on the poller's thread or that thread sleeps: to
    /// wake it and be woken by it would take many times as long. Returns false if the group has still to be marked.
    func turn(_ groupIndex: Int, until reply: PendingReply) -> Bool {
        withLoopHere { $0.turn(groupIndex, until: reply) } ?? borrowLoop(for: groupIndex, until: reply)
    }

    /// Turns a group on this thread; false if the poller is awake, or will be because a caller waits for it.
    private func borrowLoop(for groupIndex: Int, until reply: PendingReply) -> Bool {
        guard loopLock.ask(), loopLock.takeIfFree(), let loop else { return false }
        guard stateLock.takeIfFree() else {
            loopLock.letGo()
            return false
        }
        guard !loop._withUnsafeGuaranteedRef({ $0.isAwaited }) else {
            stateLock.letGo()
            loopLock.letGo()
            return false
        }
        let sleeping = thread.load(ordering: .relaxed)
        thread.store(currentThread(), ordering: .relaxed)
        waker.noteAwake()
        let mayRest = loop._withUnsafeGuaranteedRef { loop in
            loop.beginBorrowing()
            if !loop.turn(groupIndex, until: reply) { loop.mark(groupIndex) }
            return loop.endBorrowing(for: groupIndex) { waker.noteAsleep() }
        }
        thread.store(sleeping, ordering: .relaxed)
        stateLock.letGo()
        loopLock.letGo()
        if !mayRest { waker.wake() }
        return true
    }

    /// Returns the loop to the poller's thread after a sleep, as soon as no task runs it.
    func takeLoopBack() {
        loopLock.takeBack()
        // The last task may have marked the poller as asleep.
        waker.noteAwake()
    }

    /// Calls `body` with the loop, if this is the poller's thread.
    @inline(__always) @discardableResult
    private func withLoopHere<Value>(_ body: (PollerLoop) -> Value) -> Value? {
        isOnThread ? loop?._withUnsafeGuaranteedRef(body) : nil
    }

    @discardableResult
    private func leave(_ add: (inout Work) -> Void) -> Bool {
        let isTaken = inbox.withLock { inbox in
            guard !inbox.hasEnded else { return false }
            add(&inbox.work)
            hasWork.store(true, ordering: .relaxed)
            return true
        }
        if isTaken && !isOnThread { waker.wake() }
        return isTaken
    }

    // MARK: - Readers

    /// Keeps the poller between two turns until ``endReading()``. Returns false if its turn takes long, or the poller has ended.
    func beginReading() -> Bool {
        guard stateLock.take(within: Self.readerPatience) else { return false }
        threadBeforeReader = thread.load(ordering: .relaxed)
        thread.store(currentThread(), ordering: .relaxed)
        return true
    }

    /// Returns the state of a group to the present reader; nil if a linearizable read would have to wait.
    func borrowState(of queue: SendQueue) -> LeasedState? {
        loop?._withUnsafeGuaranteedRef { loop in
            // A deleted group leaves its number to a later group.
            guard let engine = loop.groupTable.value[queue.groupIndex], engine.value.queue === queue else { return nil }
            return engine.value.lendState()
        }
    }

    func endReading() {
        thread.store(threadBeforeReader, ordering: .relaxed)
        stateLock.letGo()
    }

    /// Lets a waiting reader in, between two turns.
    func admitReader() {
        guard stateLock.isWanted else { return }
        stateLock.letGo()
        sched_yield()
        stateLock.takeBack()
    }

    // MARK: - The poller's thread

    /// Starts the thread. It ends when ``PollerLoop/stop(because:)`` is called on it.
    package func start(
        on fabric: sending any Fabric, _ makeLoop: @escaping @Sendable (Poller, any Fabric) -> PollerLoop
    ) throws(LockstepError) {
        let start = Mutex<(any Fabric)?>(fabric)
        do {
            _ = try BlockingThread(name: "lockstep-poller") {
                guard let fabric = start.withLock({ $0.take() }) else { return }
                _ = lockstep_slice(TimeSlice.ofMovers)
                // The replicas' memory is then local too: the kernel places a page where it is first written.
                self.home.numaNode.flatMap { CoreSet(ofNUMANode: $0) }?.keepThisThread()
                self.thread.store(currentThread(), ordering: .relaxed)
                let loop = makeLoop(self, fabric)
                self.loop = Unmanaged.passUnretained(loop)
                loop.run()
                self.loop = nil
                self.end(loop)
            }
        } catch {
            throw LockstepError(.unsupportedHost, error.description, cause: error)
        }
    }

    /// True if the inbox may hold work.
    package var isWorkLeft: Bool { hasWork.load(ordering: .relaxed) }

    /// Exchanges empty lists for the work queued since the last call. Jobs are taken when the jobs taken before have
    /// run.
    func takeWork(_ work: inout Work) {
        inbox.withLock { inbox in
            swap(&work.commands, &inbox.work.commands)
            swap(&work.groupIndices, &inbox.work.groupIndices)
            if work.jobs.isEmpty { swap(&work.jobs, &inbox.work.jobs) }
            hasWork.store(!inbox.work.jobs.isEmpty, ordering: .relaxed)
        }
    }

    /// Ends the poller. Later jobs run on another thread, one at a time, so that none waits for ever.
    private func end(_ loop: PollerLoop) {
        let left = inbox.withLock { inbox in
            inbox.hasEnded = true
            inbox.isDraining = true
            defer { inbox.work = Work() }
            return inbox.work
        }
        // Callers were told that this work was accepted, and may be waiting for it.
        loop.finish(left)
        drain(thenRestoring: 0)
    }

    // MARK: - Executor

    package func enqueue(_ job: consuming ExecutorJob) {
        enqueue(Job(job: UnownedJob(job), preference: nil))
    }

    fileprivate func enqueue(_ job: Job) {
        let mustDrain = inbox.withLock { inbox in
            inbox.work.jobs.append(job)
            hasWork.store(true, ordering: .relaxed)
            guard inbox.hasEnded, !inbox.isDraining else { return false }
            inbox.isDraining = true
            return true
        }
        guard mustDrain else {
            if !isOnThread { waker.wake() }
            return
        }
        // A simulated node has no threads once it has ended.
        guard simulatedEnvironment == nil else { return drain(thenRestoring: thread.load(ordering: .relaxed)) }
        // Not on this thread, which may be another poller in the middle of an update.
        BlockingThread.run(named: "lockstep-drain") { [self] in drain(thenRestoring: 0) }
    }

    /// Queues a job of a task. Returns false, and queues nothing, if the poller has ended.
    fileprivate func enqueueUnlessEnded(_ job: Job) -> Bool { leave { $0.jobs.append(job) } }

    /// Runs the jobs of a poller that has ended.
    ///
    /// - Parameter former: The value of `thread` afterwards. It is set under the lock, before another thread can begin to drain.
    private func drain(thenRestoring former: UInt) {
        thread.store(currentThread(), ordering: .relaxed)
        while true {
            let next = inbox.withLock { inbox -> Job? in
                if let job = inbox.work.jobs.popFirst() { return job }
                inbox.isDraining = false
                thread.store(former, ordering: .relaxed)
                return nil
            }
            guard let next else { return }
            run(next)
        }
    }

    /// Takes the loop of a simulated node, whose thread is never started.
    package func adopt(_ loop: PollerLoop) { self.loop = Unmanaged.passUnretained(loop) }

    /// Ends the loop of a simulated node.
    package func dismiss(_ loop: PollerLoop, because error: LockstepError) {
        occupy {
            loop.stop(because: error)
            end(loop)
        }
    }

    /// Runs `body` as if on the poller's thread, which was never started.
    package func occupy<Value>(_ body: () throws -> Value) rethrows -> Value {
        let before = thread.exchange(currentThread(), ordering: .relaxed)
        defer { thread.store(before, ordering: .relaxed) }
        return try body()
    }

    /// Runs a piece of work, on the poller's thread.
    func run(_ job: Job) {
        if let executor = job.preference {
            job.job.runSynchronously(on: executor)
        } else {
            job.job.runSynchronously(on: asUnownedSerialExecutor())
        }
    }

    package func asUnownedSerialExecutor() -> UnownedSerialExecutor { UnownedSerialExecutor(ordinary: self) }

    package func isIsolatingCurrentContext() -> Bool? { isOnThread }

    package func checkIsolated() {
        precondition(isOnThread, "a replica's state may be touched only by its calls, on its poller")
    }

    /// True on the poller's thread.
    var isOnThread: Bool { thread.load(ordering: .relaxed) == currentThread() }
}

/// The task executor that runs on a poller's thread. It is a separate executor, because a task that runs as if it were
/// isolated to the poller would be enqueued again at each call of a nonisolated function.
package final class PollerTasks: TaskExecutor {
    private let poller: Poller
    private let successor: (@Sendable () -> Poller?)?

    /// - Parameter successor: Returns the poller of the node's present incarnation, which takes the tasks after `poller` has ended.
    package init(_ poller: Poller, successor: (@Sendable () -> Poller?)? = nil) {
        self.poller = poller
        self.successor = successor
    }

    package func enqueue(_ job: consuming ExecutorJob) {
        let job = Poller.Job(job: UnownedJob(job), preference: asUnownedTaskExecutor())
        guard !poller.enqueueUnlessEnded(job) else { return }
        (successor?() ?? poller).enqueue(job)
    }

    package func asUnownedTaskExecutor() -> UnownedTaskExecutor { UnownedTaskExecutor(ordinary: self) }
}
