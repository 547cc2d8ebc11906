import LockstepShards

/// A rule of the store that the state of a key breaks.
struct InvariantViolation: Error, CustomStringConvertible {
    let description: String

    init(_ key: Key, _ problem: String) {
        description = "\(key.title) \(problem)."
    }
}

extension Keyspace {
    /// Throws unless each local key is in a state that the commands allow between two calls.
    ///
    /// Only tests call this, because it visits every element. A released shard that trapped here would end all of its
    /// replicas at once.
    func checkInvariants(ofKeysWhere isLocal: (KeyPosition) -> Bool) throws(InvariantViolation) {
        var pageCount = 0
        for (database, entries) in state.databases.enumerated() {
            for (name, entry) in entries where isLocal(name.keyPosition) {
                try check(entry, of: Key(name, in: database))
                pageCount += entry.value.pages.count
            }
        }
        if case let pages = state.pages.filter({ isLocal($0.key.keyPosition) }), pages.count != pageCount {
            throw InvariantViolation(Key(pages.first?.key.name ?? "", in: 0), "or another key has left a page behind")
        }
        for (key, mark) in state.marks where isLocal(key.keyPosition) {
            guard mark.awaitedUntil <= mark.deadline else {
                throw InvariantViolation(key, "has a mark that ends while a client is still blocked")
            }
            guard isScheduled(key, by: mark.deadline) else {
                throw InvariantViolation(key, "has a mark that no sweep would remove in time")
            }
        }
        for (key, revisions) in state.history where isLocal(key.keyPosition) {
            guard revisions.allSatisfy({ $0.version < $0.end }) else {
                throw InvariantViolation(key, "has a former state that ends before it begins")
            }
            guard state.agenda[state.order.listing(of: key)] != nil else {
                throw InvariantViolation(key, "has a history that no sweep would remove")
            }
        }
    }

    private func check(_ entry: Entry, of key: Key) throws(InvariantViolation) {
        guard entry.version > 0 else { throw InvariantViolation(key, "has no version") }
        if let due = entry.due, !isScheduled(key, by: due) {
            throw InvariantViolation(key, "expires, and no sweep would remove it in time")
        }
        let pages = entry.value.pages
        guard entry.value.pageSource == nil, zip(pages, pages.dropFirst()).allSatisfy({ $0.end == $1.start }),
            pages.allSatisfy({ state.pages[PageKey(name: key.name, number: $0.number)] != nil })
        else { throw InvariantViolation(key, "has pages that are missing, or do not follow each other") }
        if let problem = entry.value.inconsistency { throw InvariantViolation(key, problem) }
    }

    private func isScheduled(_ key: Key, by time: Int) -> Bool {
        // The agenda leaves out the time that never comes.
        guard let scheduled = state.agenda[state.order.listing(of: key)] else { return time == .max }
        return scheduled <= time
    }
}

extension Value {
    /// Describes a contradiction inside the value; nil if there is none.
    fileprivate var inconsistency: String? {
        switch self {
        case .string, .pages: nil
        case .stream(let stream): stream.inconsistency
        case _ where count == 0: "holds an empty \(kind.rawValue)"
        case .list, .set: nil
        case .hash(let hash): hash.contents.hasOnlyDeadlinesOfFields ? nil : "keeps the deadline of a removed field"
        case .sortedSet(let set): set.contents.isOrderedByScores ? nil : "has an order that differs from its scores"
        }
    }
}

extension Stream {
    /// Describes a contradiction inside the stream; nil if there is none.
    var inconsistency: String? {
        if let newest = entries.last?.key, newest > lastID { return "has an entry after its last identifier" }
        if addedCount < entries.count { return "has more entries than were ever added" }
        for (name, group) in groups where !group.agreesWithConsumers {
            return "has a group \"\(name.excerpt)\" whose pending entries differ from those of its consumers"
        }
        return nil
    }
}

extension ConsumerGroup {
    /// True if each pending entry of the group is pending for its own consumer, and for no other consumer.
    fileprivate var agreesWithConsumers: Bool {
        let ofConsumers = consumers.values.reduce(0) { $0 + $1.pending.count }
        return ofConsumers == pending.count
            && pending.allSatisfy { id, delivery in consumers[delivery.consumer]?.pending[id] != nil }
    }
}
