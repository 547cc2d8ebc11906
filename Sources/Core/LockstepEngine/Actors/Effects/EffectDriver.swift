import DequeModule
import LockstepFabric
import Logging

/// Drives a group's timers and effects, on the one member that runs them.
///
/// The driver lives on the poller's thread. The member that takes over repeats its work, so it keeps nothing that the
/// replicas do not have.
package final class EffectDriver {
    private let queue: SendQueue
    private let worker: EffectWorker
    private let tasks: PollerTasks
    private let loggedArguments: LoggedArguments
    /// True while this member runs the group's effects.
    private(set) var runsEffects = false
    /// The calls of other groups that this member has begun, each with its number.
    private var begun: [Outbox.Job.Key: (number: Int, task: Task<Void, Never>)] = [:]
    private var begunEver = 0
    /// The tasks of external effects; nil until the first effect since the last ``stop()``.
    private var effectTasks: EffectTasks?
    /// The pause before a full ring is tried again, in nanoseconds.
    private let retryPause: Int64 = 1_000_000
    /// True if the log has said in this view that timers wait.
    private var hasWarned = false
    /// The methods that were allowed when timers began to wait for memory or disk space; nil if no timer waits for that.
    private var allowedMethods: Set<UInt32>?
    private static let roomCheckInterval = Duration.milliseconds(100)
    /// The due timers that wait for room in the outbox, in the order of their last attempts.
    private var heldTimers: [DeferredWork: Deque<EffectID.Place>] = [:]
    /// The time at which the next of those timers may be proposed, on the monotonic clock.
    private var nextReleaseAt: Int64 = 0
    /// The pace of those proposals. If all timers were proposed at once, most of them would only return to the queue.
    private static let timersPerRelease = 1024
    private static let releaseInterval = Duration.milliseconds(20)

    package init(
        queue: SendQueue, worker: EffectWorker, tasks: PollerTasks, loggedArguments: LoggedArguments = LoggedArguments()
    ) {
        self.loggedArguments = loggedArguments
        self.queue = queue
        self.worker = worker
        self.tasks = tasks
    }

    /// Restarts the driver, and sets whether this member runs the effects from now on.
    func setRunsEffects(_ runsEffects: Bool, of effects: inout Effects) {
        stop()
        self.runsEffects = runsEffects
        hasWarned = false
        effects.takeOver()
    }

    /// Proposes due timers and session expiries, and begins the effects that are ready; returns when to look again, on
    /// the monotonic clock, nil if not before the next update.
    ///
    /// - Parameters:
    ///   - heldCalls: The calls that a shard keeps outside the outbox.
    ///   - version: The last update whose effects and calls may begin.
    func drive(_ effects: inout Effects, heldCalls: Int, upTo version: UInt64) -> Int64? {
        guard runsEffects else { return nil }
        if effects.outbox.hasNews {
            for place in effects.outbox.takeWithdrawn() { effectTasks?.remove(place) }
            begin(effects.outbox.takeReady(upTo: version) { begun[$0] != nil })
        }
        if allowedMethods != nil, allowedMethods != queue.admission.methodsOfTimers {
            allowedMethods = nil
            effects.timers.proposeAgain()
        }
        if !heldTimers.isEmpty, now() >= nextReleaseAt { releaseTimers(&effects, heldCalls: heldCalls) }
        var next = driveTimers(&effects)
        if !heldTimers.isEmpty { next = min(next ?? .max, nextReleaseAt) }
        return allowedMethods == nil ? next : min(next ?? .max, Self.roomCheckInterval.deadline)
    }

    /// Remembers a timer that has not run because the outbox is full. A member that takes over proposes all timers anyway.
    func hold(timer place: EffectID.Place, untilRoomFor work: DeferredWork) {
        guard runsEffects else { return }
        if heldTimers.isEmpty { worker.logger.warning("timers wait until the outbox has room") }
        heldTimers[work, default: []].append(place)
    }

    private func releaseTimers(_ effects: inout Effects, heldCalls: Int) {
        nextReleaseAt = Self.releaseInterval.deadline
        for work in [DeferredWork.calls, .effects]
        where effects.count(of: work, heldCalls: heldCalls) + Self.timersPerRelease <= work.limitOfTimers {
            for _ in 0..<Self.timersPerRelease {
                guard let place = heldTimers[work]?.popFirst() else { break }
                effects.timers.proposeAgain(place)
            }
            if heldTimers[work]?.isEmpty == true { heldTimers[work] = nil }
        }
    }

    private func driveTimers(_ effects: inout Effects) -> Int64? {
        guard let due = Self.nextDue(&effects) else { return nil }
        let now = now()
        guard due <= now else { return due }
        guard proposeDue(&effects, at: now) else { return now + retryPause }
        return Self.nextDue(&effects)
    }

    /// Proposes the timers and the ends of sessions that are due and were not proposed here; false if the ring had no room
    /// for one. `now` is on the monotonic clock.
    private func proposeDue(_ effects: inout Effects, at now: Int64) -> Bool {
        var isFull = false
        let present = worker.registry.pollers.clock.nanoseconds
        effects.timers.proposeDue(at: now) { place, timer in
            // A clock may have been set back meanwhile. No timer runs before its time in the group.
            let stamp = max(present, timer.due.nanoseconds)
            isFull = !propose { try .ofTimer(place, call: timer.call, stamp: stamp, sizeMax: sizeMax(for: timer.call)) }
            return !isFull
        }
        effects.sessions.proposeDue(at: now) { key, heard in
            isFull = isFull || !propose { try .ofSession(.due(key, heard: heard), stamp: present) }
            return !isFull
        }
        return !isFull
    }

    /// Returns the size limit of a timer's message: 0 if its arguments must stay out of the log.
    private func sizeMax(for call: [UInt8]) -> Int {
        call.withUnsafeBytes { bytes in
            guard let header = CallHeader(bytes) else { return queue.payloadMax }
            // The timer meets the same error when it runs, and reports it then.
            return (try? loggedArguments.check(header.arguments(in: bytes), of: header.method)) == nil
                ? 0 : queue.payloadMax
        }
    }

    /// Returns the due time of the next timer or end of a session that was not proposed here.
    private static func nextDue(_ effects: inout Effects) -> Int64? {
        guard let timer = effects.timers.nextDue() else { return effects.sessions.nextDue() }
        return effects.sessions.nextDue().map { min($0, timer) } ?? timer
    }

    /// Cancels the task of a job whose work has left the outbox.
    func noteDone(_ job: Outbox.Job.Key) {
        switch job {
        case .effect(let place): effectTasks?.remove(place)
        case .calls: begun.removeValue(forKey: job)?.task.cancel()
        }
    }

    /// Cancels the running effects. Another member runs them, or this member in a later view.
    func stop() {
        for (_, task) in begun.values.sorted(by: { $0.number < $1.number }) { task.cancel() }
        begun = [:]
        heldTimers = [:]
        effectTasks.take()?.stop()
    }

    private func begin(_ ready: [Outbox.Job]) {
        var effects: [(place: EffectID.Place, effect: PendingEffect)] = []
        for job in ready {
            switch job {
            case .effect(let place, let effect): effects.append((place, effect))
            case .calls(let target, let calls):
                begunEver += 1
                let task = Task(executorPreference: tasks) { [worker] in await worker.run(calls, to: target) }
                begun[job.key] = (begunEver, task)
            }
        }
        guard !effects.isEmpty else { return }
        if effectTasks == nil { effectTasks = EffectTasks(worker) }
        effectTasks?.add(effects)
    }

    /// Proposes a due timer or session expiry; returns false if the ring has no room.
    private func propose(_ message: () throws -> CallArguments) -> Bool {
        do {
            let message = try message()
            try queue.checkRoom(for: message)
            if try queue.trySend(message, for: .none) != nil { return true }
            // The queue learns of free space only when the poller exchanges with it.
            queue.mark()
            return false
        } catch let error as LockstepError where error.code == .overloaded || error.isDiskNearlyFull {
            allowedMethods = allowedMethods ?? queue.admission.methodsOfTimers ?? []
            return true
        } catch {
            // The group has ended here, or a replica cannot run the timer. It is proposed again in the next view.
            if let error = error as? LockstepError, [.methodUnavailable, .decodingFailed].contains(error.code),
                !hasWarned
            {
                hasWarned = true
                worker.logger.warning(
                    "timers wait until all replicas can run them", metadata: ["reason": "\(error.message)"])
            }
            return true
        }
    }
}
