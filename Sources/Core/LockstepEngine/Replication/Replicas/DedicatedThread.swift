import DequeModule
import LockstepFabric
import LockstepProtocol
import Synchronization

/// A thread of one replica's own, and the executor of its actor: updates may take long there, and the poller goes on
/// meanwhile. With nothing to do it sleeps.
package final class DedicatedThread: SerialExecutor {
    /// The bytes that a message counts for in the backlog, besides its payload.
    private static let messageOverhead = 64

    private let backlogMax: Int
    private let whenRoom: @Sendable () -> Void
    private let sleeper = Sleeper()
    /// Lets a reader use the replica while the thread sleeps.
    private let stateLock = LoopLock()
    private let state = Mutex(State())
    /// The thread that runs work now: the dedicated thread or, after it has ended, the one that adds work.
    private let thread = Atomic<UInt>(0)
    /// Touched only by the thread that runs work.
    private nonisolated(unsafe) var messages: (any MessageRunner)?
    private nonisolated(unsafe) var runner: ActorRunner?
    private nonisolated(unsafe) var runningCommand: (@Sendable () -> Void)?

    private struct State {
        var work: Deque<Work> = []
        /// The bytes of the messages that wait.
        var backlog = 0
        /// True if the poller is to be told when there is room again.
        var isFull = false
        /// True while a message runs.
        var isRunning = false
        /// True if the poller is to be told when all messages have run.
        var isAwaited = false
        var isAsleep = false
        /// True if the thread is to end.
        var hasEnded = false
        /// True as long as a thread runs the queued work.
        var hasRunner = false

        var isBusy: Bool { isRunning || backlog > 0 }
    }

    /// A message that was copied out of its sender's ring.
    struct Message {
        let kept: KeptMessage
        /// The calls that wait for the message on this node.
        let waiting: InFlight?

        fileprivate var size: Int { kept.byteCount + DedicatedThread.messageOverhead }
    }

    private enum Work {
        case message(Message)
        case command(@Sendable () -> Void)
        case job(UnownedJob)
    }

    /// Calls `whenRoom` when there is room after ``room()`` has found none, and when ``isBusy()`` is no longer true.
    package init(backlogMax: Int, whenRoom: @escaping @Sendable () -> Void) {
        self.backlogMax = backlogMax
        self.whenRoom = whenRoom
    }

    // MARK: - From other threads

    /// Starts the thread, which runs until ``end()``.
    package func start() throws(LockstepError) {
        state.withLock { $0.hasRunner = true }
        do {
            _ = try BlockingThread(name: "lockstep-actor") { self.run() }
        } catch {
            state.withLock { $0.hasRunner = false }
            throw LockstepError(.unsupportedHost, error.description, cause: error)
        }
    }

    /// Makes the replica on the dedicated thread, which it never leaves.
    func host(_ make: @escaping @Sendable () -> ActorRunner) {
        add(
            .command {
                let runner = make()
                self.runner = runner
                self.messages = runner.replica
            })
    }

    /// Makes a receiver of messages that has no actor, for tests. Commands are given nil.
    func hostMessages(_ make: @escaping @Sendable () -> any MessageRunner) {
        add(.command { self.messages = make() })
    }

    /// The bytes that the backlog has room for; nil if it is full.
    func room() -> Int? {
        state.withLock { state in
            state.isFull = state.backlog >= backlogMax
            return state.isFull ? nil : backlogMax - state.backlog
        }
    }

    var backlogUse: ResourceUse { ResourceUse(.backlog, state.withLock { $0.backlog }, of: backlogMax) }

    /// Returns true if a message runs or waits.
    func isBusy() -> Bool {
        state.withLock { state in
            state.isAwaited = state.isBusy
            return state.isBusy
        }
    }

    /// Blocks until the work that was added so far is done.
    func waitUntilIdle() {
        let done = Sleeper()
        let wakes = done.wakes
        add(.command { done.wake() })
        while done.wakes == wakes { done.sleep(since: wakes) }
    }

    /// Adds a message; returns the bytes that it occupies in the backlog.
    @discardableResult
    func put(_ message: Message) -> Int {
        add(.message(message))
        return message.size
    }

    /// Runs `body` between two updates; it is given nil if the replica is gone.
    func inspect(_ body: @escaping @Sendable ((any ReplicaState)?) -> Void) {
        add(.command { body(self.messages as? any ReplicaState) })
    }

    /// Runs a closure that may change the replica, between two updates; it is given nil if the replica is gone.
    package func command(_ body: @escaping @Sendable (ActorRunner?) -> Void) {
        add(.command { body(self.runner) })
    }

    /// Returns the replica's state until ``takeStateBack()``; nil unless the thread has done all its work.
    func lendState() -> LeasedState? {
        guard stateLock.takeIfFree() else { return nil }
        thread.store(currentThread(), ordering: .relaxed)
        guard state.withLock({ $0.work.isEmpty }), var lent = runner?.leasedReads.leasedState else {
            takeStateBack()
            return nil
        }
        lent.thread = self
        return lent
    }

    func takeStateBack() {
        thread.store(0, ordering: .relaxed)
        stateLock.letGo()
    }

    /// Drops the messages that wait, and ends the thread when the update that runs is over.
    package func end() {
        state.withLock { state in
            state.hasEnded = true
            state.work.removeAll { if case .message = $0 { true } else { false } }
        }
        add(.command { self.dropReplica() })
    }

    private func add(_ work: Work) {
        let (mustWake, mustRun) = state.withLock { state in
            if case .message(let message) = work {
                guard !state.hasEnded else { return (false, false) }
                state.backlog += message.size
            }
            state.work.append(work)
            defer {
                state.isAsleep = false
                state.hasRunner = true
            }
            return (state.isAsleep, !state.hasRunner)
        }
        if mustWake { sleeper.wake() }
        if mustRun { drain() }
    }

    // MARK: - On the dedicated thread

    private func run() {
        while true {
            thread.store(currentThread(), ordering: .relaxed)
            let wakes = sleeper.wakes
            let due = runner?.effects.driveEffects()
            switch next() {
            case .perform(let work): perform(work)
            case .sleep:
                stateLock.letGo()
                sleeper.sleep(since: wakes, until: due)
                stateLock.takeBack()
            case .end: return
            }
        }
    }

    private func dropReplica() {
        messages = nil
        runner = nil
    }

    /// Goes on without the replica, from within a method that can neither continue nor throw. Returns when the thread has ended, and at
    /// once on any other thread. The caller must never return to that method.
    func abandonReplica() {
        guard isOnThread else { return }
        dropReplica()
        // Without a replica, the command fails its callers.
        let command = runningCommand
        runningCommand = nil
        command?()
        run()
    }

    /// Runs work added after the dedicated thread has ended, on the thread that adds it, so that none waits for ever.
    private func drain() {
        thread.store(currentThread(), ordering: .relaxed)
        while case .perform(let work) = next() { perform(work) }
    }

    private enum Step {
        case perform(Work)
        case sleep
        case end
    }

    private func next() -> Step {
        let (step, hasRoom) = state.withLock { state -> (Step, Bool) in
            state.isRunning = false
            let hasCaughtUp = state.isAwaited && !state.isBusy
            if hasCaughtUp { state.isAwaited = false }
            guard let work = state.work.popFirst() else {
                state.isAsleep = !state.hasEnded
                state.hasRunner = !state.hasEnded
                if state.hasEnded { thread.store(0, ordering: .relaxed) }
                return (state.hasEnded ? .end : .sleep, hasCaughtUp)
            }
            if case .message(let message) = work {
                state.backlog -= message.size
                state.isRunning = true
            }
            // Notifying the poller after every message would waste its time.
            let hasRoom = state.isFull && state.backlog <= backlogMax / 2
            if hasRoom { state.isFull = false }
            return (.perform(work), hasRoom || hasCaughtUp)
        }
        if hasRoom { whenRoom() }
        return step
    }

    private func perform(_ work: Work) {
        switch work {
        case .message(let message):
            message.kept.withMessage { messages?.run($0, message.waiting) }
        case .command(let body):
            runningCommand = body
            body()
            runningCommand = nil
        case .job(let job):
            job.runSynchronously(on: asUnownedSerialExecutor())
        }
    }

    // MARK: - Executor

    package func enqueue(_ job: consuming ExecutorJob) { add(.job(UnownedJob(job))) }

    package func asUnownedSerialExecutor() -> UnownedSerialExecutor { UnownedSerialExecutor(ordinary: self) }

    package func isIsolatingCurrentContext() -> Bool? { isOnThread }

    package func checkIsolated() {
        precondition(isOnThread, "a replica's state may be touched only by its calls, on its dedicated thread")
    }

    private var isOnThread: Bool { thread.load(ordering: .relaxed) == currentThread() }
}
