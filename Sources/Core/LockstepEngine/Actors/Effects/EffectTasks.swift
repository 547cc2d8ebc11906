import Synchronization

/// Runs the attempts of an ``EffectSchedule`` as tasks, until its member stops running the group's effects.
final class EffectTasks: Sendable {
    private struct State {
        var schedule: EffectSchedule
        var tasks: [EffectID.Place: Task<Void, Never>] = [:]
        /// The task that waits for ``EffectSchedule/nextTime``.
        var alarm: (time: Int64, task: Task<Void, any Error>)?
        /// The number of failed attempts in one second of the monotonic clock.
        var failures: (second: Int64, count: Int) = (0, 0)
    }

    /// The most failed attempts that are logged in a second. Thousands of effects fail together when their receiver is down.
    private static let warningsMax = 16

    private let worker: EffectWorker
    /// The state; nil after ``stop()``.
    private let state: Mutex<State?>

    init(_ worker: EffectWorker) {
        self.worker = worker
        state = Mutex(State(schedule: EffectSchedule(slotCount: worker.concurrency)))
    }

    func add(_ effects: [(place: EffectID.Place, effect: PendingEffect)]) {
        let now = now()
        advance { state in
            for (place, effect) in effects { state.schedule.add(effect.bytes, of: effect.owner, at: place, now: now) }
        }
    }

    /// Forgets an effect that has left the outbox, and cancels its attempt.
    func remove(_ place: EffectID.Place) {
        var task: Task<Void, Never>?
        advance { state in
            state.schedule.remove(place)
            task = state.tasks.removeValue(forKey: place)
        }
        task?.cancel()
    }

    /// Cancels all attempts, and begins no more.
    func stop() {
        guard let last = state.withLock({ $0.take() }) else { return }
        last.alarm?.task.cancel()
        for (_, task) in last.tasks.sorted(by: { $0.key < $1.key }) { task.cancel() }
    }

    /// Changes the state, and begins the attempts that are then ready.
    private func advance(_ change: (inout State) -> Void) {
        state.withLock { stored in
            guard var state = stored.take() else { return }
            change(&state)
            for attempt in state.schedule.takeReady(at: now()) {
                // An external effect may block its thread, which must not be the poller's.
                state.tasks[attempt.place] = Task(executorPreference: globalConcurrentExecutor) {
                    await self.run(attempt)
                }
            }
            setAlarm(in: &state)
            stored = state
        }
    }

    private func setAlarm(in state: inout State) {
        guard let time = state.schedule.nextTime else { return }
        if let alarm = state.alarm, alarm.time <= time { return }
        state.alarm?.task.cancel()
        let task = Task(executorPreference: globalConcurrentExecutor) {
            try await sleep(for: .nanoseconds(time - now()))
            self.advance { if $0.alarm?.time == time { $0.alarm = nil } }
        }
        state.alarm = (time, task)
    }

    private func run(_ attempt: EffectSchedule.Attempt) async {
        // An effect that is done keeps its slot until it leaves the outbox, so that a failover repeats few effects.
        guard let error = await worker.run(attempt) else { return }
        let second = now() / 1_000_000_000
        var isLogged = false
        advance { state in
            state.tasks[attempt.place] = nil
            state.schedule.retry(attempt.place, at: EffectWorker.backoff(after: attempt.number).deadline)
            state.failures = (second, state.failures.second == second ? state.failures.count + 1 : 1)
            isLogged = state.failures.count <= Self.warningsMax
        }
        if isLogged { worker.warn(of: error, attempt.number, at: attempt.place) }
    }
}
