import DequeModule

/// The argument of ``ShardMethod/settle``: the outcome of a call or an effect, on its way to the keys that have left it.
@Wire
struct Settlement: Codable, Sendable {
    /// The identifier in the outbox.
    let sent: EffectID
    let number: UInt64
    var sender: KeyCalls.Sender
    let outcome: EncodedOutcome
}

// The calls of one key for one receiver run in their order, in whichever shards they were left.
extension ShardUpdate {
    /// Puts an external effect into the outbox. An effect that runs in order is held there, as a call waits for earlier calls.
    func leave(effect: [UInt8], of sender: KeyCalls.Sender) throws {
        system.add(
            PendingEffect(effect, turn: sender.receivers.isEmpty ? .now : .held, owner: sender.keys[0]), as: sender.id)
        shard.work.calls.sent[sender.id] = shard.work.calls.lastNumber + 1
        try leave(KeyCalls.Pending(sender: sender, keepsOutboxOrder: false))
    }

    /// Cancels an external effect of this shard's outbox.
    func withdraw(effect id: EffectID) throws {
        guard let number = shard.work.calls.sent[id], system.cancel(effect: id) else { return }
        // The followers of an effect that still waits must wait for its predecessors too.
        if shard.work.calls.pending[number]?.awaited == 0 { try release(end(effect: number)) }
    }

    /// Forgets an effect for which no handler runs, and returns its followers.
    private func end(effect number: UInt64) -> [KeyCalls.Name] {
        guard let effect = shard.work.calls.pending.removeValue(forKey: number) else { return [] }
        shard.work.calls.sent.removeValue(forKey: effect.sender.id)
        // The item of a key that is elsewhere stays until that key's next such effect, which need not wait.
        for item in effect.sender.items where shard.isFree(Slot.of(digest: item.owner)) {
            let isLast = shard.work.calls.last[item] == KeyCalls.Name(shard: index, number: number)
            if isLast { shard.work.calls.last.removeValue(forKey: item) }
        }
        return effect.followers
    }

    /// Puts a call into the outbox, or holds it until the earlier calls of its keys have run.
    func leave(_ call: KeyCalls.Pending) throws {
        let name = KeyCalls.Name(shard: index, number: nextCallNumber())
        var call = call
        var seen: Set = [name]
        for item in call.sender.items {
            guard let earlier = exchange(&shard.work.calls.last[item], with: name), seen.insert(earlier).inserted
            else { continue }
            if earlier.shard != index {
                try send(.follow(call: earlier.number, follower: name.number), to: earlier.shard)
                call.awaited += 1
            } else if let pending = shard.work.calls.pending[earlier.number] {
                if pending.held == nil, pending.keepsOutboxOrder { continue }
                try add(follower: name, to: earlier.number)
                call.awaited += 1
            }
        }
        shard.work.calls.pending[name.number] = call
        if call.awaited == 0 { try release([name]) }
    }

    private func nextCallNumber() -> UInt64 {
        shard.work.calls.lastNumber += 1
        return shard.work.calls.lastNumber
    }

    /// Lets a call wait for a call of this shard, unless that call has run.
    func add(follower: KeyCalls.Name, to number: UInt64) throws {
        guard shard.work.calls.pending[number] != nil else { return try release([follower]) }
        shard.work.calls.pending[number]?.followers.append(follower)
    }

    /// Ends one wait of each of some calls, and puts those that wait for nothing else into the outbox.
    func release(_ names: [KeyCalls.Name]) throws {
        var names = Deque(names)
        while let name = names.popFirst() {
            guard name.shard == index else {
                try send(.release(call: name.number), to: name.shard)
                continue
            }
            guard var call = shard.work.calls.pending[name.number] else { continue }
            call.awaited = max(0, call.awaited - 1)
            if call.awaited == 0, let held = call.held.take() {
                shard.work.calls.sent[try system.add(callOfKeys: held)] = name.number
                if call.keepsOutboxOrder {
                    names += call.followers.filter { $0.shard == index }
                    call.followers.removeAll { $0.shard == index }
                }
            }
            shard.work.calls.pending[name.number] = call
            guard call.awaited == 0, call.target == nil, !call.sender.receivers.isEmpty else { continue }
            if system.hasEffect(call.sender.id) {
                system.release(effect: call.sender.id)
            } else {
                names += end(effect: name.number)
            }
        }
    }

    /// Ends all waits, because a repair has dropped the messages that would end them.
    func releaseAllCalls() throws {
        shard.work.calls.last = KeyTable()
        for (number, _) in shard.work.calls.pending {
            shard.work.calls.pending[number]?.awaited = 0
            shard.work.calls.pending[number]?.followers = []
            try release([KeyCalls.Name(shard: index, number: number)])
        }
    }

    /// Lets the followers of a finished call go on, and begins the transaction that brings its outcome to its keys.
    func begin(_ settlement: Settlement) throws {
        shard.work.calls.sent.removeValue(forKey: settlement.sent)
        if case .result = settlement.outcome, shard.work.calls.pending[settlement.number]?.target == nil {
            return try release(end(effect: settlement.number))
        }
        guard let call = shard.work.calls.pending.removeValue(forKey: settlement.number) else { return }
        try release(call.followers)
        var transaction = CrossShardTransaction(
            call: try ShardMethod.settle.call(settlement), caller: .timer, keys: call.sender.keys)
        // The handler may need the `@PerShard` state of the method that has left the call.
        transaction.home = index
        if shard.state.halt == nil { try carry(transaction) } else { shard.state.earlyCalls.append(transaction) }
    }

    /// Runs the actor's handler for an outcome, in a transaction that has the keys of its call.
    func commit(_ settlement: Settlement) throws {
        let name = KeyCalls.Name(shard: index, number: settlement.number)
        for item in settlement.sender.items where shard.work.calls.last[item] == name {
            shard.work.calls.last.removeValue(forKey: item)
        }
        if let error = system.skipError { throw error }
        do {
            try system.runHandler(named: settlement.outcome.handlerName, for: settlement.sender.keys) {
                try runHandler(settlement)
            }
        } catch let error as LockstepError {
            let end = system.takeEndOfRefusal()
            guard end != nil || error.code == .outboxFull && shard.hasActorsByKey else { throw error }
            try retry(settlement, at: end)
        }
        if let failure = system.takeLeaveFailure() { throw failure }
    }

    /// Lets a timer bring an outcome again, because its handler was refused or undone.
    private func retry(_ settlement: Settlement, at time: Timestamp?) throws {
        var settlement = settlement
        // The timer may run in another shard, where the call's number means nothing.
        settlement.sender.receivers = []
        let id = settlement.sender.id
        let timer = KeyTimer(
            due: 0, order: id.order, serial: id.serial, call: try ShardMethod.settle.call(settlement),
            otherKeys: Array(settlement.sender.keys.dropFirst()))
        postpone(timer, as: KeyItem(owner: settlement.sender.keys[0], number: id.serial), until: time)
    }
}
