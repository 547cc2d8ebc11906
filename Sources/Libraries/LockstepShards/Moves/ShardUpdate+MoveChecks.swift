import DequeModule

/// The state of the check of the slots that move next. The slots are held meanwhile.
@Wire
enum SlotCheck: Codable, Sendable {
    case pending, passed, failed
}

// A move is never undone, so a shard gives up only slots whose entries can travel. It checks them before the resize, which can then
// be refused, and again in their turn, because they may have changed.
extension ShardUpdate {
    /// The number of entries after which a check leaves the further slots to the next query, so that other calls get their turn.
    private static let checkEntries = 512

    // MARK: - Choosing slots

    /// Slots that move together: several slots that an update can check quickly, or one large slot.
    struct Chunk {
        var slots: Range<Int>
        /// The number and the size of the entries; nil for a large slot.
        var contents: (entries: Int, bytes: Int)?
    }

    /// Returns the first slots of a range that have few enough entries for one part, and at least one slot.
    func firstSlots(of slots: Range<Int>) -> Range<Int> {
        var first = slots.prefix(shard.tuning.partSlots)
        while first.count > 1, visit(KeyedMapVisit(.count, slots: [first])).count > shard.tuning.partEntries {
            first = first.prefix(first.count / 2)
        }
        return first
    }

    /// Returns the first chunk of a range. Two releases may choose differently, because their entries differ in size.
    func firstChunk(of slots: Range<Int>) -> Chunk {
        var first = firstSlots(of: slots)
        while true {
            let work = weigh(first)
            guard let stop = work.stopDigest else {
                let bytes = shard.tuning.chunkBytes - work.bytesLeft
                return Chunk(slots: first, contents: (work.copiedCounts.reduce(0, +), bytes))
            }
            guard first.count > 1 else { return Chunk(slots: first) }
            first = first.prefix(max(1, Slot.of(digest: stop) - first.lowerBound))
        }
    }

    /// Encodes the entries of some slots, up to the size of a chunk.
    private func weigh(_ slots: Range<Int>) -> KeyedMapVisit {
        var work = KeyedMapVisit(.copy, slots: [slots])
        work.bytesLeft = shard.tuning.chunkBytes
        work.sizeLimit = .stopAbove(shard.tuning.inlineBytes)
        visitMaps(&work)
        return work
    }

    // MARK: - Before a resize

    /// Checks whether the entries of the first of some slots can move. It gets no further while a large slot is being checked.
    func checkMove(_ request: MoveCheck.Request) throws -> MoveCheck {
        var answer = MoveCheck(unchecked: request.slots.clamped(to: Slot.all))
        if request.checkers?.contains(system.incarnation) == false, !visit(KeyedMapVisit(.check)).isOfService {
            answer.isDeclined = true
            return answer
        }
        if shard.moveWork.earlyCheck.hasBegun { return checkFirstSlot(of: request) }
        var entriesLeft = Self.checkEntries
        var bytesLeft = shard.tuning.chunkBytes
        while !answer.unchecked.isEmpty, answer.obstacle == nil, entriesLeft > 0, bytesLeft > 0 {
            let chunk = firstChunk(of: answer.unchecked)
            guard let contents = chunk.contents else {
                guard answer.unchecked == request.slots else { return answer }
                return checkFirstSlot(of: request)
            }
            answer.obstacle = visit(KeyedMapVisit(.check, slots: [chunk.slots])).obstacle
            answer.unchecked.removeFirst(chunk.slots.count)
            entriesLeft -= contents.entries
            bytesLeft -= contents.bytes
        }
        return answer
    }

    /// Polls the background check of a large slot.
    private func checkFirstSlot(of request: MoveCheck.Request) -> MoveCheck {
        let result = shard.moveWork.earlyCheck.poll(inline: shard.tuning.worksInline) {
            { [maps = captureMaps()] in
                let work = maps.check(request.slots.prefix(1), within: request.spareBytes)
                let rest = request.slots.dropFirst()
                return (request, MoveCheck(unchecked: rest, obstacle: work.obstacle, largest: work.largest))
            }
        }
        let pending = MoveCheck(unchecked: request.slots, checker: system.incarnation)
        guard let result else { return pending }
        shard.moveWork.earlyCheck.discard()
        let isOfRequest = result.request.attempt == request.attempt && result.request.slots == request.slots
        return isOfRequest ? result.answer : pending
    }

    // MARK: - During a move

    /// Holds some slots, so that their entries stay as they are checked.
    func hold(_ slots: Range<Int>) throws {
        for slot in slots { shard.state.holds[slot, default: SlotHold()].isArriving = true }
        var released: Deque<Int> = []
        for slot in slots {
            for var transaction in shard.state.holds[slot]?.queue ?? [] {
                try releaseSlots(of: &transaction, &released)
                shard.state.holds[slot]?.queue.removeFirst()
                shard.state.holds[slot]?.queue.append(transaction)
            }
        }
        try drain(released)
    }

    /// Returns a receipt with the state of the check of held slots. They may have grown since they were chosen.
    func check(_ slots: Range<Int>) -> PartReceipt {
        let verdict = isSmall(slots) ? checkAtOnce(slots) : checkInBackground(slots)
        return PartReceipt(
            entryCounts: [:], isLast: true, nextSlots: slots, check: verdict,
            pause: verdict == .pending ? shard.moveWork.check.pause : 0)
    }

    private func isSmall(_ slots: Range<Int>) -> Bool {
        !shard.moveWork.check.hasBegun && weigh(slots).stopDigest == nil
    }

    private func checkAtOnce(_ slots: Range<Int>) -> SlotCheck {
        visit(KeyedMapVisit(.check, slots: [slots])).obstacle == nil ? .passed : .failed
    }

    private func checkInBackground(_ slots: Range<Int>) -> SlotCheck {
        let inline = shard.tuning.worksInline
        let check = shard.moveWork.check.poll(inline: inline) {
            // A poller that waited for the members would wait for itself.
            let members = inline ? nil : shard.memberMemory
            let maps = captureMaps()
            let hasOlderForms = shard.keyedMaps.hasOlderForms(at: system.context.level)
            return { [outgoing, ownSpareBytes = system.spareMemoryBytes] in
                func verdictOnForms() -> SlotCheck {
                    !hasOlderForms || maps.canConvert(slots, by: outgoing) ? .passed : .failed
                }
                // Most slots need so little memory that no member has to be asked.
                if maps.check(slots, within: 0).obstacle == nil { return (verdictOnForms(), nil) }
                let usableBytes = members?.waitForUsableBytes() ?? ownSpareBytes
                let work = maps.check(slots, within: usableBytes)
                guard work.obstacle == nil else { return (.failed, nil) }
                guard let members, let largest = work.largest else { return (verdictOnForms(), nil) }
                let memory = members.reserve(largest.memoryBytes, of: usableBytes)
                return (memory == nil ? .failed : verdictOnForms(), memory)
            }
        }
        return check?.verdict ?? .pending
    }

    /// Returns true if the shard may give up the next slots of an order.
    func canMove(_ slots: Range<Int>, of order: MoveOrder) -> Bool {
        // Without the hash, a resize that takes a multiple of the period would meet an obstacle in every attempt.
        if let (period, end) = shard.tuning.obstacles, system.context.now < end,
            StableHash.mix(system.context.version, 0).isMultiple(of: period)
        {
            return false
        }
        let verdict = order.check ?? checkAtOnce(slots)
        return verdict == .passed
    }
}

extension CapturedMaps {
    fileprivate func check(_ slots: Range<Int>, within spareBytes: Int) -> KeyedMapVisit {
        var work = KeyedMapVisit(.check, slots: [slots])
        work.spareMemoryBytes = spareBytes
        return visit(work)
    }

    /// Returns true if each entry of some slots can be brought to the form in which it travels.
    fileprivate func canConvert(_ slots: Range<Int>, by convert: ([MapEntries]) throws -> [MapEntries]) -> Bool {
        var work = KeyedMapVisit(.copy, slots: [slots])
        work.sizeLimit = .unlimited
        // Whatever the error is, the slots stay with their shard.
        return (try? convert(visit(work).copied)) != nil
    }
}
