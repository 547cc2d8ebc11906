import DequeModule

// A shard gives up a few slots at a time, and sends the next part when the target has confirmed the last. So only those slots wait.
extension ShardUpdate {
    /// The size after which a part gets no further entry: half of a shard's default ring.
    private static let partBytes = 1 << 15
    /// The number of entries after which a check leaves the further slots to the next query, so that other calls get their turn.
    private static let checkEntries = 512
    /// The size of the entries after which a check stops for the same reason.
    private static let checkBytes = 1 << 20

    /// Checks whether the entries of the first of some slots can move.
    func checkMove(_ request: MoveCheck.Request) throws -> MoveCheck {
        try checkEarlyWork()
        var unchecked = request.slots.clamped(to: Slot.all)
        var work = KeyedMapVisit(.check)
        work.entriesLeft = Self.checkEntries
        work.bytesLeft = Self.checkBytes
        work.spareMemoryBytes = request.spareBytes
        while !unchecked.isEmpty, work.isComplete, work.entriesLeft > 0, work.bytesLeft > 0 {
            let chunk = firstChunk(of: unchecked)
            work.chosen = [Slot.digests(in: chunk)]
            work = visit(work)
            unchecked = chunk.upperBound..<unchecked.upperBound
        }
        return MoveCheck(unchecked: unchecked, obstacle: work.obstacle, largest: work.largest)
    }

    /// Throws while the shard has timers or calls that belong to no key. A key that had moved could not cancel such a timer, and its
    /// later calls could pass such a call.
    private func checkEarlyWork() throws(LockstepError) {
        lazy var keyed = shard.keyedMethods
        guard system.hasWork(before: shard.state.keysOwnWorkSince ?? .max, where: { keyed.contains($0) }) else {
            return
        }
        throw LockstepError(
            .unsupported,
            "Shard \(index) of \"\(family)\" has timers or calls from Lockstep 0.1.0, which cannot move with their keys. Resize after they have run, or cancel the timers and set them again."
        )
    }

    /// Queues an order of the map, and begins the order unless another order is under way.
    func begin(_ order: MoveOrder) throws {
        shard.state.orders.append(order)
        if shard.state.orders.count == 1 { try sendEmptyPart(of: order) }
    }

    /// Asks whether the target of an order answers. The source gives up no slot before that.
    private func sendEmptyPart(of order: MoveOrder) throws {
        var part = MovePart()
        if usesReceipts(order) { part.receipt = PartReceipt(entryCounts: [:], isLast: true, nextSlots: nextSlots) }
        try send(.part(part), to: order.to)
    }

    /// The slots that this replica proposes to give up next.
    var nextSlots: Range<Int>? { shard.state.orders.first?.slots.first.map(firstChunk(of:)) }

    /// Returns false for an order of version 0.1.0, whose source has removed the entries of a part when it sent the part.
    private func usesReceipts(_ order: MoveOrder) -> Bool { order.checksEntries == true && injectedBug != .ownParts }

    /// Removes the entries that the target has received, and goes on with the move.
    func follow(_ receipt: PartReceipt) throws {
        guard !shard.state.orders.isEmpty else { return }
        shard.state.orders[0].nextSlots = receipt.nextSlots
        shard.state.orders[0].nextPiece = receipt.nextPiece
        if let leaving = shard.state.leaving {
            var removal = KeyedMapVisit(.remove, slots: [leaving])
            if receipt.isLast {
                shard.state.leaving = nil
            } else {
                let counts = receipt.entryCounts.map { (shard.keyedMaps.presentNames[$0.key] ?? $0.key, $0.value) }
                removal.entriesByMap = Dictionary(counts, uniquingKeysWith: +)
            }
            visit(removal)
        }
        try noteReceipt()
    }

    /// Sends the next part, after the order's pause unless calls wait for that part.
    func noteReceipt() throws {
        guard let order = shard.state.orders.first, !order.slots.isEmpty, shard.state.leaving == nil else {
            return try sendNextPart()
        }
        let epoch = try WireWriter.bytes(of: shard.state.epoch)
        let due = system.context.now + .microseconds(order.pause)
        // A shard that has no room for another timer goes on at once.
        let timer = try? system.checkingLimits {
            Outlet(system, due: due).leave(ShardMethod.resume.number) { try $0.add(epoch) }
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
            part.slots = order.nextSlots ?? firstChunk(of: slots)
            // An entry may have grown since the check before the resize. It cannot change once its slot is given up.
            if order.checksEntries == true, !canMove(part.slots) {
                map.noteStopped(order.number, keeping: order.slots, inEpoch: shard.state.epoch)
                return try beginNextOrder()
            }
            part.holds = giveUp(part.slots, to: order.to)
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
        if let large = shard.largePart.take(), order.nextPiece != nil, large.level == system.context.level {
            return addPiece(of: large, from: order.nextPiece, to: &part)
        }
        var work = KeyedMapVisit(usesReceipts(order) ? .copy : .take, slots: [part.slots])
        work.entriesLeft = shard.tuning.partEntries
        work.bytesLeft = Self.partBytes
        work.limitsEntryBytes = !usesReceipts(order)
        work = visit(work)
        part.entries = try outgoing(work.copied)
        if usesReceipts(order), let large = largePart(of: part.entries, counts: work.copiedCounts) {
            return addPiece(of: large, from: order.nextPiece, to: &part)
        }
        part.isLast = work.isComplete
        if usesReceipts(order) {
            let counts = Dictionary(zip(part.entries.map(\.name), work.copiedCounts), uniquingKeysWith: +)
            part.receipt = PartReceipt(entryCounts: counts, isLast: part.isLast, nextSlots: nextSlots)
        } else if part.isLast {
            shard.state.leaving = nil
        }
    }

    private func beginNextOrder() throws {
        shard.state.orders.removeFirst()
        if let next = shard.state.orders.first { try sendEmptyPart(of: next) }
    }

    private func canMove(_ slots: Range<Int>) -> Bool {
        // Without the hash, a resize that takes a multiple of the period would meet an obstacle in every attempt.
        if let period = shard.tuning.obstaclesOneIn, StableHash.mix(system.context.version, 0).isMultiple(of: period) {
            return false
        }
        return visit(KeyedMapVisit(.check, slots: [slots])).obstacle == nil
    }

    /// Returns the first slots of a range whose entries fit into one part, and at least one slot.
    private func firstChunk(of slots: Range<Int>) -> Range<Int> {
        var chunk = slots.prefix(shard.tuning.partSlots)
        while chunk.count > 1, visit(KeyedMapVisit(.count, slots: [chunk])).count > shard.tuning.partEntries {
            chunk = chunk.prefix(chunk.count / 2)
        }
        return chunk
    }

    /// Points some slots at another shard, and returns their loans and waiting calls, which move with them.
    private func giveUp(_ slots: Range<Int>, to target: Int) -> [Int: SlotHold] {
        shard.state.pointers.assign(slots, to: target)
        var holds: [Int: SlotHold] = [:]
        for slot in slots where !shard.state.holds.isEmpty { holds[slot] = shard.state.holds.removeValue(forKey: slot) }
        for slot in holds.keys where injectedBug == .loanStays { holds[slot]?.isLent = false }
        for slot in holds.keys where injectedBug == .queueStays { holds[slot]?.queue = [] }
        return holds
    }

    /// Confirms a part of a move, and adds its entries. After the last part, the calls that wait for its slots run.
    func take(_ part: MovePart, from source: Int) throws {
        try send(part.receipt.map { .received($0) } ?? .receipt, to: source)
        guard !part.slots.isEmpty else { return }
        if let holds = part.holds {
            shard.state.pointers.assign(part.slots, to: index)
            shard.state.holds.merge(holds) { $1 }
            if !part.isLast, injectedBug != .ownEarly {
                for slot in part.slots { shard.state.holds[slot, default: SlotHold()].isArriving = true }
            }
        }
        visit(KeyedMapVisit(.count, adding: wholeEntries(of: part, from: source)))
        shard.work.changes.noteForgotten(upTo: part.forgottenChange ?? 0)
        guard part.isLast, !shard.state.holds.isEmpty else { return }
        let held = part.slots.filter { shard.state.holds[$0] != nil }
        for slot in held { shard.state.holds[slot]?.isArriving = false }
        for slot in held { if let loan = shard.state.holds[slot]?.returned.take() { try takeBack(loan) } }
        for slot in held where shard.state.holds[slot]?.part?.value.isDecided == true {
            try commit([slot], replacing: [:])
        }
        try drain(Deque(held))
    }
}
