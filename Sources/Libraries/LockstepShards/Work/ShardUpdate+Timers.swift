/// The argument of ``ShardMethod/fire``.
@Wire
struct Firing: Codable, Sendable {
    let item: KeyItem
    let serial: UInt64
    /// True if the timer is only removed, because its call has failed.
    var hasFailed = false
}

// A due timer runs as a transaction that names its key, so the timer cannot pass an update that has cancelled it.
extension ShardUpdate {
    /// The most timers that begin to fire in one update, so that other calls get their turn.
    private static let firingsPerWakeUp = 256
    /// The pause of a refused timer doubles from one second to 256 seconds, so that a million such timers leave the shard time.
    private static let doublingsMax = 8

    /// Makes sure that the group wakes the shard when its first timer is due.
    func planWakeUp() throws {
        let hasChecks = !shard.work.timers.clientsToCheck.isEmpty
        let first = hasChecks ? system.context.now.nanoseconds : shard.work.timers.alarms.first?.key.due
        guard let due = first, due < .max, shard.state.halt == nil else { return }
        let planned = shard.work.timers.wakeUp
        if let planned, planned.due <= due { return }
        let id = try system.setTimer(ShardMethod.wake.call(due), due: Timestamp(nanoseconds: due))
        if let planned { system.cancelTimer(planned.id) }
        shard.work.timers.wakeUp = KeyTimers.WakeUp(due: due, id: id)
    }

    /// Gives each due timer an update of its own, so that an operator who skips a crashing timer loses no other timer.
    func wake() throws {
        shard.work.timers.wakeUp = nil
        try fireTimersOfEndedClients(atMost: Self.firingsPerWakeUp)
        let now = system.context.now
        for _ in 0..<Self.firingsPerWakeUp {
            guard let (alarm, serial) = shard.work.timers.alarms.first, alarm.due <= now.nanoseconds else { return }
            try fire(alarm, serial: serial)
            shard.work.timers.noteDue(alarm)
        }
    }

    /// Lets a timer begin to fire in an update of its own.
    func fire(_ alarm: KeyTimers.Alarm, serial: UInt64) throws {
        let firing = Firing(item: alarm.item, serial: serial)
        _ = try system.setTimer(ShardMethod.fire.call(firing), due: system.context.now)
    }

    /// Begins the transaction of a due timer. If its key has moved meanwhile, the timer fires in the key's new shard.
    func begin(_ firing: Firing) throws {
        let owner = firing.item.owner
        guard shard.state.halt == nil, shard.owns(Slot.of(digest: owner)), let timer = timer(of: firing) else { return }
        // A timer that must wait would borrow its keys in vain.
        if timer.waitsForClient == nil, shard.work.timers.mustWait(firing.item, timer, isBorrowed: false) { return }
        let keys = ([owner] + timer.otherKeys).sorted()
        try carry(CrossShardTransaction(call: ShardMethod.fire.call(firing), caller: .timer, keys: keys))
    }

    /// Runs a timer whose transaction has all its keys, unless the timer was cancelled, has run or must wait.
    func commit(_ firing: Firing) -> EncodedOutcome {
        guard let timer = timer(of: firing) else { return .result([]) }
        guard timer.waitsForClient == nil || firing.hasFailed else {
            // The client has ended. From now on the timer is an ordinary timer, which takes its turn among those of its key.
            let id = system.reserveEffectID()
            let due = system.context.now.nanoseconds
            set(
                KeyTimer(due: due, order: id.order, serial: id.serial, call: timer.call, otherKeys: []), as: firing.item
            )
            return .result([])
        }
        let mustWait = shard.work.timers.mustWait(firing.item, timer, isBorrowed: isBorrowed(firing.item))
        if mustWait, !firing.hasFailed { return .result([]) }
        set(timer.next(at: system.context.now), as: firing.item)
        if firing.hasFailed { return .result([]) }
        system.origin = .timerOfKey
        let runs = shard.scope.runs
        let outcome = commit(timer.call)
        let hasChangedNothing = shard.scope.runs == runs || shard.hasActorsByKey
        if let end = system.takeEndOfRefusal() {
            postpone(timer, as: firing.item, until: end)
        } else if hasChangedNothing, case .failure(let error) = outcome.answer, error.code == .outboxFull {
            postpone(timer, as: firing.item)
        } else {
            return outcome
        }
        return .result([])
    }

    /// Lets a call that was refused run later: at a time, or else after a pause that grows with each refusal.
    func postpone(_ timer: KeyTimer, as item: KeyItem, until time: Timestamp? = nil) {
        var timer = timer
        let refusals = timer.refusals ?? 0
        timer.retryAt = (time ?? system.context.now + .seconds(1 << min(refusals, Self.doublingsMax))).nanoseconds
        timer.refusals = refusals + 1
        set(timer, as: item)
    }

    func set(_ timer: KeyTimer?, as item: KeyItem) {
        shard.work.timers.set(timer, as: item, isBorrowed: isBorrowed(item))
    }

    private func isBorrowed(_ item: KeyItem) -> Bool { shard.borrowed.contains { $0.keys.contains(item.owner) } }

    /// Returns the transaction that removes the timer of a failed transaction. The failure may have returned the timer's loan
    /// unchanged, and the timer would then fire for ever.
    func removal(afterFailureOf transaction: CrossShardTransaction) throws -> CrossShardTransaction? {
        guard transaction.call.method == ShardMethod.fire.number else { return nil }
        var firing: Firing = try ShardMethod.argument(of: transaction.call)
        if firing.hasFailed { return nil }
        firing.hasFailed = true
        return CrossShardTransaction(call: try ShardMethod.fire.call(firing), caller: .timer, keys: [firing.item.owner])
    }

    private func timer(of firing: Firing) -> KeyTimer? {
        guard let timer = shard.work.timers.table[firing.item], timer.serial == firing.serial else { return nil }
        // A repeating timer keeps its serial, and may fire twice for one run.
        return timer.period == nil || timer.due <= system.context.now.nanoseconds ? timer : nil
    }
}
