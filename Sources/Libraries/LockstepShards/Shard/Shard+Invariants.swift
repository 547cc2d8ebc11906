import DequeModule

extension Shard {
    /// A rule of the protocol that the state of a shard breaks.
    package struct InvariantViolation: Error, CustomStringConvertible {
        package let description: String
    }

    /// Throws unless the state is one that the protocol allows between two updates.
    ///
    /// Only tests and simulations call this. A released shard that trapped here would end all of its replicas at once.
    func checkInvariants() throws(InvariantViolation) {
        try require(mode == .delivery && borrowed.isEmpty && staged.isEmpty, "a transaction or a query has not ended")
        try checkEpoch()
        for (slot, hold) in state.holds { try checkHold(hold, of: slot) }
        try checkMoves()
        try require(work.timers.alarms.count <= work.timers.table.count, "an alarm has outlived its timer")
        if let newest = outcomes.last?.key {
            try require(newest <= state.lastTicket, "ticket \(newest) has an outcome, and was never issued")
        }
    }

    private func checkEpoch() throws(InvariantViolation) {
        if state.epoch == 0 {
            try require(state.holds.isEmpty && state.orders.isEmpty, "slots are held or moving before the first epoch")
        } else {
            try require(state.earlyCalls.isEmpty || state.halt != nil, "calls still wait for the first epoch")
        }
        for message in state.earlyMessages {
            try require(message.epoch > state.epoch, "a message waits for epoch \(message.epoch), which has begun")
        }
    }

    private func checkHold(_ hold: SlotHold, of slot: Int) throws(InvariantViolation) {
        try require(owns(slot), "slot \(slot) is held, and belongs to shard \(state.pointers[slot])")
        // Only a returning loan or the last part of a move lets the waiting calls go on.
        try require(hold.isLent || hold.isArriving, "slot \(slot) is held, and is neither lent nor arriving")
        if let part = hold.part?.value {
            try require(hold.isLent, "slot \(slot) has a prepared part, and is not locked")
            try require(!part.isDecided || hold.isArriving, "slot \(slot) has not run its decided part")
        }
        if let loan = hold.returned {
            try require(loan.slot == slot, "slot \(slot) keeps the returned loan of slot \(loan.slot)")
            try require(hold.isLent && hold.isArriving, "slot \(slot) has not taken its returned loan back")
        }
        for transaction in hold.queue {
            let holdsNoSlot = transaction.borrowed.isEmpty && transaction.split?.value.reports.isEmpty != false
            let awaited = transaction.keys.prefix(holdsNoSlot ? .max : 1)
            try require(awaited.map(Slot.of).contains(slot), "a transaction waits at slot \(slot) for another slot")
            // Transactions that take their slots in one order cannot deadlock.
            let keys = transaction.borrowed.flatMap(\.keys) + transaction.keys
            try require(keys == keys.sorted(), "a transaction at slot \(slot) takes its keys out of order")
        }
    }

    private func checkMoves() throws(InvariantViolation) {
        let owned = state.pointers.slots(of: place?.index ?? 0)
        for order in state.orders {
            try require(
                RangeSet(order.slots).isSubset(of: owned), "order \(order.number) moves slots of another shard")
        }
        guard let leaving = state.leaving else { return }
        guard let order = state.orders.first else { throw violation("slots \(leaving) leave without an order") }
        try require(
            RangeSet(leaving).isSubset(of: state.pointers.slots(of: order.to)),
            "the leaving slots \(leaving) do not point to shard \(order.to)")
    }

    fileprivate func require(_ isTrue: Bool, _ problem: @autoclosure () -> String) throws(InvariantViolation) {
        guard isTrue else { throw violation(problem()) }
    }

    private func violation(_ problem: String) -> InvariantViolation {
        InvariantViolation(description: "In shard \(place?.index ?? 0), \(problem).")
    }
}

extension ShardUpdate {
    /// Checks the shard and its keyed maps after a step, if a test or a simulation has asked for that.
    func reportViolatedInvariant() {
        if let report = shard.tuning.reportSizes, shard.state.epoch > 0 {
            let waiting = shard.state.holds.values.reduce(0) { $0 + 1 + $1.queue.count }
            report(index, shard.state.pointers.slots(of: index).slotCount, waiting)
        }
        guard let report = shard.tuning.reportViolation else { return }
        do {
            try shard.checkInvariants()
            // Before its first epoch, each shard has all the entries with which its actor begins.
            guard shard.state.epoch > 0 else { return }
            let strays =
                countEntries().inOtherSlots
                + RangeSet(Slot.all).subtracting(presentSlots).ranges.map(shard.work.count).reduce(0, +)
            try shard.require(strays == 0, "\(strays) entries are in the slots of other shards")
        } catch {
            report(error)
        }
    }
}
