@_spi(Services) import Lockstep

/// The work of the running keyed method. It takes effect when the method ends, unless the method's changes are undone.
struct StagedWork {
    enum Step {
        case call(KeyCalls.Pending)
        case effect([UInt8], KeyCalls.Sender)
        /// The cancellation of an effect in a shard.
        case withdrawal(EffectID, shard: Int)
        case change(any Codable & Sendable, encoded: [UInt8], WorkOwners)
    }

    /// The timers that the method has set, and nil for those that it has cancelled.
    var timers: [KeyItem: KeyTimer?] = [:]
    var steps: [Step] = []

    var isEmpty: Bool { timers.isEmpty && steps.isEmpty }

    /// Returns whether the method has left an effect pending; nil if the method has neither requested nor cancelled it.
    func isPending(effect id: EffectID) -> Bool? {
        for step in steps.reversed() {
            if case .withdrawal(id, _) = step { return false }
            if case .effect(_, let sender) = step, sender.id == id { return true }
        }
        return nil
    }
}

/// The keys to which the work of the running code belongs.
@usableFromInline
struct WorkOwners {
    /// The positions of the keys, in the order of the method's parameters.
    let keys: [UInt64]
    /// The encoded key of a ``KeyedActor``.
    let actorKey: [UInt8]?

    @usableFromInline
    init(keys: [UInt64], actorKey: [UInt8]? = nil) {
        self.keys = keys
        self.actorKey = actorKey
    }

    /// The positions in ascending order, each once.
    var sortedKeys: [UInt64] { keys.count == 1 ? keys : keys.sorted().withoutRepeats }

    /// Returns the name of a named timer in its table. Two keys may share a position, so the key itself is part of the name.
    func item(ofTimer name: String, of owner: UInt64) -> KeyItem {
        KeyItem(owner: owner, number: FNV1a.hash64((actorKey ?? []) + name.utf8))
    }
}

extension ShardUpdate {
    /// Lets the work of a keyed method take effect.
    func commit(_ staged: StagedWork) throws {
        // The order decides which timers count as overdue, so it must be the same on every replica.
        for (item, timer) in staged.timers.sorted(by: { $0.key < $1.key }) { set(timer, as: item) }
        for step in staged.steps {
            switch step {
            case .call(let call): try leave(call)
            case .effect(let effect, let sender): try leave(effect: effect, of: sender)
            case .withdrawal(let id, index): try withdraw(effect: id)
            case .withdrawal(let id, let shard): try send(.withdraw(effect: id), to: shard)
            case .change(let change, let encoded, let owners):
                system.publishToGroup(change, size: encoded.count, to: nil)
                for key in owners.sortedKeys { publish(encoded, for: key, actorKey: owners.actorKey) }
            }
        }
        if !staged.timers.isEmpty { try planWakeUp() }
    }
}
