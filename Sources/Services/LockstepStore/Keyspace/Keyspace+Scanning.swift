@_spi(Services) import LockstepShards

extension Keyspace {
    /// The most keys that the choice of a random key passes.
    private static let walkedKeysMax = 64

    /// Visits the entries that have not expired, from a position up to the first slot that is not local.
    ///
    /// - Parameter goesOn: Receives the number of entries so far, and returns false to stop early.
    /// - Returns: The position at which to go on, in any shard; nil after the last slot.
    func scan(
        from start: KeyPosition, _ local: LocalKeys, while goesOn: (Int) -> Bool,
        _ visit: (ByteString, Entry) throws -> Void
    ) rethrows -> KeyPosition? {
        let slots = local.slots(from: start.slot)
        guard !slots.isEmpty else { return start }
        let rest = entries.entries(from: start).lazy.map { (digest: $0.key.keyPosition.rawValue, element: $0) }
        let next = try ScanCursor.walk(
            rest.prefix { KeyPosition(rawValue: $0.digest).slot < slots.upperBound }, while: goesOn
        ) { name, entry in
            if isLive(entry) { try visit(name, entry) }
        }
        if let next { return KeyPosition(rawValue: next) }
        return slots.upperBound < KeyPosition.slotCount ? KeyPosition(firstIn: slots.upperBound) : nil
    }

    /// Returns a random live key, usually of the slot that has an index.
    ///
    /// On disk, an index can only be found by a walk from the start of its slot, and one hash tag may put all keys into that slot.
    func liveKey(near index: ReplicatedIndex, in slots: Range<Int>, random: (Int) -> Int) -> ByteString? {
        let slot = slots.partitionPoint { indices(in: $0..<$0 + 1).upperBound > index }
        let positions = KeyPosition.rawValues(in: slot)
        let inSlot = indices(in: slot..<slot + 1)
        guard inSlot.count > Self.walkedKeysMax else { return liveKey(from: index, in: slots) }
        let start = KeyPosition(rawValue: positions.lowerBound + UInt64(random(positions.count)))
        let round = [start, KeyPosition(firstIn: slot)].lazy.flatMap { [entries] in
            entries.entries(from: $0).lazy.prefix { $0.key.keyPosition.slot == slot }
        }
        // The gaps between positions differ. Some further steps make the chances nearly equal.
        return round.dropFirst(random(Self.walkedKeysMax)).first { isLive($0.value) }?.key
            ?? liveKey(from: inSlot.lowerBound, in: slots)
    }

    /// Returns the first live key from an index on. It goes round within some slots.
    func liveKey(from index: ReplicatedIndex, in slots: Range<Int>) -> ByteString? {
        let all = indices(in: slots)
        let round = [index..<all.upperBound, all.lowerBound..<index].lazy.flatMap(entries(at:))
        return round.first { isLive($0.value) }?.key
    }

    /// Returns false for an entry whose deadline has passed, and that no update has removed yet.
    func isLive(_ entry: Entry) -> Bool { entry.deadline == Entry.noDeadline || !hasPassed(entry.deadline) }
}

/// The cursors of `SCAN` and its relatives. A cursor is a place in the order of hashes, so it stays valid on every node, and whatever
/// is added, removed or moved.
enum ScanCursor {
    /// The low bits of a hash that a cursor leaves out, so that it fits into the numbers of JavaScript and Lua.
    private static let shift: UInt64 = 11

    /// Returns the first hash that a cursor stands for.
    static func digest(of cursor: ByteString) throws(CommandError) -> UInt64 {
        guard let number = UInt64(cursor.excerpt) else { throw CommandError("invalid cursor") }
        return min(number, .max >> shift) << shift
    }

    /// Returns the cursor for a hash, or for the end.
    static func text(of digest: UInt64?) -> ByteString { ByteString(Int((digest ?? 0) >> shift)) }

    /// Visits some elements in the order of their hashes, and returns the hash at which to go on; nil after the last element.
    static func walk<Element>(
        _ elements: some Sequence<(digest: UInt64, element: Element)>, while goesOn: (Int) -> Bool,
        visit: (Element) throws -> Void
    ) rethrows -> UInt64? {
        var last = UInt64.max
        for (count, (digest, element)) in elements.enumerated() {
            // A cursor cannot point between two entries that it does not tell apart.
            if digest >> shift > last >> shift, !goesOn(count) { return digest }
            try visit(element)
            last = digest
        }
        return nil
    }
}
