import DequeModule

// A shard gives up a few slots at a time, and sends the next part when the target has confirmed the last. So only those slots wait.
extension ShardUpdate {
    /// The size after which a part gets no further entry: half of a shard's default ring.
    private static let partBytes = 1 << 15

    /// Queues an order of the map, and begins the order unless another order is under way.
    func begin(_ order: MoveOrder) throws {
        shard.state.orders.append(order)
        if shard.state.orders.count == 1 { try sendEmptyPart(of: order) }
    }

    /// Asks whether the target of an order answers. The source gives up no slot before that.
    private func sendEmptyPart(of order: MoveOrder) throws {
        var part = MovePart()
        part.receipt = receipt(for: [:], isLast: true)
        try send(.part(part), to: order.to)
    }

    /// Returns the receipt for some entries. After the last entries, it proposes the slots that the shard gives up next.
    private func receipt(for entryCounts: [String: Int], isLast: Bool) -> PartReceipt {
        var receipt = PartReceipt(entryCounts: entryCounts, isLast: isLast)
        guard isLast, let slots = shard.state.orders.first?.slots.first else { return receipt }
        receipt.nextSlots = firstChunk(of: slots).slots
        receipt.check = .pending
        return receipt
    }

    /// Removes the entries that the target has received, and goes on with the move.
    func follow(_ receipt: PartReceipt) throws {
        guard !shard.state.orders.isEmpty else { return }
        if injectedBug == .ownParts { return try noteReceipt() }
        shard.state.orders[0].nextSlots = receipt.nextSlots
        shard.state.orders[0].nextPiece = receipt.nextPiece
        shard.state.orders[0].check = receipt.check
        if let leaving = shard.state.leaving, receipt.isLast || !receipt.entryCounts.isEmpty {
            var removal = KeyedMapVisit(.remove, slots: [leaving])
            if receipt.isLast {
                shard.state.leaving = nil
                shard.moveWork.check.discard()
            } else {
                let counts = receipt.entryCounts.map { (shard.keyedMaps.presentNames[$0.key] ?? $0.key, $0.value) }
                removal.entriesByMap = Dictionary(counts, uniquingKeysWith: +)
            }
            removeMovedEntries(by: removal)
        }
        switch receipt.pause {
        case nil: try noteReceipt()
        case 0: try sendNextPart()
        case let pause?: try sendNextPart(afterMicroseconds: pause)
        }
    }

    /// Sends the next part, after the order's pause unless calls wait for that part.
    private func noteReceipt() throws {
        guard let order = shard.state.orders.first, !order.slots.isEmpty, shard.state.leaving == nil else {
            return try sendNextPart()
        }
        try sendNextPart(afterMicroseconds: order.pause)
    }

    private func sendNextPart(afterMicroseconds pause: Int) throws {
        let epoch = try WireWriter.bytes(of: shard.state.epoch)
        let due = system.context.now + .microseconds(pause)
        // A shard that has no room for another timer goes on at once.
        let timer = try? system.checkingLimits {
            Outlet(system, TimerPlan(due: due)).leave(ShardMethod.resume.number) { try $0.add(epoch) }
        }
        if timer == nil { try sendNextPart() }
    }

    /// Sends more entries of the leaving slots, or gives up the next slots, or ends the order.
    func sendNextPart() throws {
        guard let order = shard.state.orders.first else { return }
        var part = MovePart()
        if let leaving = shard.state.leaving {
            part.slots = leaving
        } else if let slots = order.slots.first {
            let next = order.nextSlots ?? firstSlots(of: slots)
            guard order.check != .pending else {
                try hold(next)
                return try send(.received(check(next)), to: index)
            }
            guard canMove(next, of: order) else {
                shard.moveWork.check.discard()
                if order.check != nil { try endArrival(of: next) }
                map.noteStopped(order.number, keeping: order.slots, inEpoch: shard.state.epoch)
                return try beginNextOrder()
            }
            part.slots = next
            part.holds = giveUp(part.slots, to: order.to)
            part.endedClients = shard.state.endedClients
            shard.state.orders[0].slots = Array(RangeSet(order.slots).subtracting(RangeSet(part.slots)).ranges)
        } else {
            map.noteMoved(order.number, inEpoch: shard.state.epoch)
            return try beginNextOrder()
        }
        try addEntries(to: &part, of: order)
        try send(.part(part), to: order.to)
    }

    private func addEntries(to part: inout MovePart, of order: MoveOrder) throws {
        shard.state.leaving = part.slots
        part.forgottenChange = shard.work.changes.counters.forgotten
        if shard.moveWork.encoding.hasBegun { return addPiece(from: order.nextPiece, to: &part) }
        var work = KeyedMapVisit(injectedBug == .ownParts ? .take : .copy, slots: [part.slots])
        work.entriesLeft = shard.tuning.partEntries
        work.bytesLeft = Self.partBytes
        if injectedBug != .ownParts { work.sizeLimit = .stopAbove(shard.tuning.inlineBytes) }
        work = visit(work)
        let beginsWithLargeEntry = work.copied.isEmpty && !work.isComplete
        if beginsWithLargeEntry { return addPiece(from: order.nextPiece, to: &part) }
        part.entries = try outgoing(work.copied)
        part.isLast = work.isComplete
        let counts = Dictionary(zip(part.entries.map(\.name), work.copiedCounts), uniquingKeysWith: +)
        part.receipt = receipt(for: counts, isLast: part.isLast)
        if injectedBug == .ownParts, part.isLast { shard.state.leaving = nil }
    }

    private func beginNextOrder() throws {
        shard.state.orders.removeFirst()
        if let next = shard.state.orders.first { try sendEmptyPart(of: next) }
    }

    /// Points some slots at another shard, and returns their loans and waiting calls, which move with them.
    private func giveUp(_ slots: Range<Int>, to target: Int) -> [Int: SlotHold] {
        shard.state.pointers.assign(slots, to: target)
        if !slots.isEmpty { system.waiters?.dismissParked(of: Slot.digests(in: slots)) }
        var holds: [Int: SlotHold] = [:]
        for slot in slots where !shard.state.holds.isEmpty { holds[slot] = shard.state.holds.removeValue(forKey: slot) }
        // The target holds the slots anew if more than one part comes.
        holds = holds.filter { $1.isLent || !$1.queue.isEmpty }
        for slot in holds.keys where injectedBug == .loanStays { holds[slot]?.isLent = false }
        for slot in holds.keys where injectedBug == .queueStays { holds[slot]?.queue = [] }
        return holds
    }

    /// Confirms a part of a move, and adds its entries. After the last part, the calls that wait for its slots run.
    func take(_ part: MovePart, from source: Int) throws {
        let receipt = takeEntries(of: part, from: source)
        try send(.received(receipt), to: source)
        guard !part.slots.isEmpty else { return }
        if let ended = part.endedClients { shard.state.endedClients = ended.union(shard.state.endedClients) }
        if let holds = part.holds {
            shard.state.pointers.assign(part.slots, to: index)
            shard.state.holds.merge(holds) { $1 }
            if !part.isLast, injectedBug != .ownEarly {
                for slot in part.slots { shard.state.holds[slot, default: SlotHold()].isArriving = true }
            }
        }
        shard.work.changes.noteForgotten(upTo: part.forgottenChange ?? 0)
        if part.isLast { try endArrival(of: part.slots) }
    }

    /// Lets the calls go on that have waited for the move of some slots.
    private func endArrival(of slots: Range<Int>) throws {
        guard !shard.state.holds.isEmpty else { return }
        let held = slots.filter { shard.state.holds[$0] != nil }
        for slot in held { shard.state.holds[slot]?.isArriving = false }
        for slot in held { if let loan = shard.state.holds[slot]?.returned.take() { try takeBack(loan) } }
        for slot in held where shard.state.holds[slot]?.part?.value.isDecided == true {
            try commit([slot], replacing: [:])
        }
        try drain(Deque(held))
    }
}
