extension Shard: EffectOwner {
    /// The keys to which new work belongs; nil if it belongs to the shard.
    var owners: WorkOwners? {
        get throws {
            if let actors { return try actors.runningOwner }
            // Before its first epoch, the shard does not know its slots.
            guard state.epoch > 0 else { return nil }
            return scope.owners.map { WorkOwners(keys: $0) }
        }
    }

    package func take(_ work: WorkRequest, in system: LockstepSystem) throws -> EffectID? {
        guard let owners = try owners else { return nil }
        func sender(to receivers: [UInt64]) -> KeyCalls.Sender {
            KeyCalls.Sender(
                id: system.reserveEffectID(), keys: owners.sortedKeys, actorKey: owners.actorKey, receivers: receivers)
        }
        switch work {
        case .timer(let call, let plan, let keys):
            // A method without keys works on the state of this shard.
            if keys.isEmpty, owners.actorKey == nil { return nil }
            let id = system.reserveEffectID()
            let owner = keys.first(where: owners.keys.contains) ?? owners.keys[0]
            let item = plan.name.map { owners.item(ofTimer: $0, of: owner) } ?? KeyItem(owner: owner, number: id.serial)
            // A request is refused only if its method is undone.
            if hasActorsByKey || system.isAttempting { try self.work.timers.checkRoom(for: item) }
            staged.timers[item] = KeyTimer(
                due: plan.due.nanoseconds, order: id.order, serial: id.serial,
                call: EncodedCall(method: call.method, arguments: (owners.actorKey ?? []) + call.arguments),
                otherKeys: keys.filter { $0 != owner }.sorted().withoutRepeats, period: plan.period)
            return id
        case .call(let call, let keys):
            // The target of a call with keys is one shard, whose name ends with its index.
            let name =
                keys.isEmpty ? call.group.name : String(call.group.name.reversed().drop(while: \.isNumber).reversed())
            let receivers = (keys.isEmpty ? [0] : keys).map { StableHash.mix(StableHash.of(name), $0) }
            let pending = KeyCalls.Pending(
                sender: sender(to: receivers), keepsOutboxOrder: keys.isEmpty, target: call.group, held: call)
            staged.steps.append(.call(pending))
            return pending.sender.id
        case .effect(let effect, let isOrdered):
            let sender = sender(to: isOrdered ? [KeyCalls.receiverOfEffects] : [])
            staged.steps.append(.effect(effect, sender))
            return sender.id
        }
    }

    package func take(change: any Codable & Sendable, for clients: Set<SessionKey>?) -> Bool {
        do {
            guard let owners = try owners else { return false }
            if clients != nil {
                let message =
                    "A keyed method cannot use `publish(_:to:)`, because its changes belong to its keys. Use `publish(_:)`, and let the clients watch a key."
                scope.fail(LockstepError(.unsupported, message))
            } else {
                staged.steps.append(.change(change, encoded: try WireWriter.bytes(of: change), owners))
            }
        } catch {
            let message = "A published change cannot be encoded: \(error). Fix its `encode(to:)`."
            scope.fail(LockstepError(.encodingFailed, message, cause: error))
        }
        return true
    }

    package var heldCalls: Int { work.calls.heldCount }

    package var hasActorsByKey: Bool { actors != nil }

    package var runningKey: UInt64? { actors?.runningKey }

    package func takeFailure() -> (any Error)? { scope.takeFailure() }

    package func dropStagedWork() { staged = StagedWork() }

    /// The ticket changes with a new history of this shard, and with the repair that a new history of another shard needs. It is never 0.
    package func ticketForGroups(in system: LockstepSystem) -> Int64 {
        let repairs = max(state.epoch - 1, 0)
        return Int64(bitPattern: StableHash.mix(system.context.history?.value ?? 0, UInt64(repairs)) | 1)
    }

    package func cancel(_ id: EffectID, in system: LockstepSystem) -> Bool? {
        guard let place, let shard = place.family.shardIndex(of: id.group) else { return nil }
        let isOfKeys = shard == place.index ? work.calls.sent[id] != nil : scope.owners != nil
        guard
            let wasPending = staged.isPending(effect: id)
                ?? (isOfKeys ? shard != place.index || system.hasEffect(id) : nil)
        else {
            return nil
        }
        // Only the end of a method commits staged work.
        guard wasPending, scope.isActive else { return false }
        staged.steps.append(.withdrawal(id, shard: shard))
        return true
    }

    package func cancelTimer(_ name: String) -> Bool {
        // The keys have been decoded or named, so they have encodings.
        guard let owners = try? owners else { return false }
        return owners.keys.count { cancelTimer(owners.item(ofTimer: name, of: $0)) { _ in true } } > 0
    }

    /// Cancels a pending timer if it meets a condition, and returns whether it did.
    @discardableResult
    private func cancelTimer(_ item: KeyItem, if isMeant: (KeyTimer) -> Bool) -> Bool {
        guard let timer = staged.timers[item] ?? work.timers.table[item], isMeant(timer) else { return false }
        staged.timers[item] = .some(nil)
        return true
    }

    /// Cancels all timers of a ``KeyedActor``.
    func cancelTimers(of actor: WorkOwners) {
        let owner = actor.keys[0]
        let items =
            work.timers.table.items(of: owner...owner).map(\.key) + staged.timers.keys.filter { $0.owner == owner }
        for item in items { cancelTimer(item) { $0.keyAndArguments?.starts(with: actor.actorKey ?? []) == true } }
    }

    package func settlement(of id: EffectID, with outcome: EncodedOutcome) -> EncodedCall? {
        guard !work.calls.sent.isEmpty, let number = work.calls.sent[id], let call = work.calls.pending[number] else {
            return nil
        }
        // A settlement consists of numbers, strings and bytes, which can always be encoded.
        return try? ShardMethod.settle.call(Settlement(sent: id, number: number, sender: call.sender, outcome: outcome))
    }
}

extension EffectID {
    /// See ``KeyTimer/order``. The lower 20 bits have room for the timers of one update.
    var order: UInt64 { version << 20 &+ UInt64(index) }

    /// See ``KeyTimer/serial``.
    var serial: UInt64 {
        [history?.value ?? 0, version, UInt64(index)].reduce(StableHash.of(group.name), StableHash.mix)
    }
}

extension ReplicatedActor where Sharded: ShardedHandle<Self> {
    /// Lets the timers, calls, effects and changes that `body` leaves belong to one of the running method's keys, instead of all.
    ///
    /// ```swift
    /// for cart in carts { withOwner(cart) { publish(.emptied) } }
    /// ```
    ///
    /// The call throws `keyNotNamed` if the method may not use the key.
    @_spi(Services)
    public func withOwner<Value, Failure>(_ key: some ShardKey, _ body: () throws(Failure) -> Value) throws(Failure)
        -> Value
    {
        // The scope fails the call for a key that cannot be encoded.
        let digest = try? key.digest
        guard KeyScope.permits(digest, name: { String(reflecting: key) }) == true else { return try body() }
        let scope = Sharded.shardOf(self).scope
        let former = exchange(&scope.owner, with: digest)
        defer { scope.owner = former }
        return try body()
    }
}
