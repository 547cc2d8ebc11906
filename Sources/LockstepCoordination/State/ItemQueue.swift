import DequeModule

/// Items that are handed out one by one, each to the consumer that has waited longest, until they are done or dead.
struct ItemQueue: Codable, Sendable, Equatable {
    struct Item: Codable, Sendable, Equatable {
        /// Grows from one item to the next.
        let number: UInt64
        let bytes: [UInt8]
        var retries = RetryPolicy()
        /// The party that waits for the result, nil without one.
        var caller: Party?
        var attempts = 0
        /// The last failure, in words.
        var failure: String?
    }

    struct Handed: Codable, Sendable, Equatable {
        var item: Item
        let party: Party
    }

    /// The outcome of an item, for the party that waits for its result.
    struct Outcome: Codable, Sendable, Equatable {
        let caller: Party
        /// The encoded result; nil if the consumer gave none.
        let result: [UInt8]?
        /// The reason why the item is dead; nil if it was done.
        let failure: String?
    }

    /// The consequence of a failure.
    enum Failure: Equatable {
        /// The item is paused for this duration.
        case paused(UInt64, Duration)
        /// The item is dead. The party, if any, waits for its result.
        case dead(Party?)
    }

    private(set) var items: Deque<Item> = []
    private(set) var paused: [UInt64: Item] = [:]
    private(set) var handed: [Handed] = []
    private(set) var dead: [Item] = []
    private(set) var outcomes: [Outcome] = []
    private var waiting: Deque<Party> = []

    /// True if no item is left but dead ones, and no party waits.
    var isIdle: Bool {
        items.isEmpty && paused.isEmpty && handed.isEmpty && outcomes.isEmpty && waiting.isEmpty
    }

    /// The items in a state, in their order.
    func items(_ state: WorkState) -> [Item] {
        switch state {
        case .waiting: Array(items)
        case .paused: paused.values.sorted { $0.number < $1.number }
        case .handedOut: handed.map(\.item).sorted { $0.number < $1.number }
        case .dead: dead.sorted { $0.number < $1.number }
        }
    }

    mutating func offer(_ item: Item) { items.append(item) }

    /// Keeps an item until ``resume(_:)``.
    mutating func pause(_ item: Item) { paused[item.number] = item }

    /// Requeues a paused item that is due, ahead of items added later.
    mutating func resume(_ number: UInt64) {
        if let item = paused.removeValue(forKey: number) { takeBack([item]) }
    }

    mutating func wait(_ party: Party) { waiting.append(party) }

    /// Hands out waiting items to waiting consumers. Returns the new pairs.
    mutating func handOut() -> [Handed] {
        var new: [Handed] = []
        while !items.isEmpty, !waiting.isEmpty {
            var item = items.removeFirst()
            item.attempts += 1
            new.append(Handed(item: item, party: waiting.removeFirst()))
        }
        handed += new
        return new
    }

    /// The item that was handed out under a ticket.
    func item(of ticket: Ticket) -> Item? { handed.first { $0.party.ticket == ticket }?.item }

    /// Returns the state of a request for an item or for a result; nil if there is none.
    func state(of ticket: Ticket, at version: UInt64) -> TicketState? {
        if let item = item(of: ticket) { return .granted(token: item.number) }
        if outcome(of: ticket) != nil { return .granted(token: version) }
        let isAwaited: (Item) -> Bool = { $0.caller?.ticket == ticket }
        let waits =
            waiting.contains { $0.ticket == ticket } || handed.contains { isAwaited($0.item) }
            || items.contains(where: isAwaited) || paused.values.contains(where: isAwaited)
        return waits ? .waiting : nil
    }

    /// Ends an item that is done. Returns the party that has waited for its result.
    mutating func finish(_ ticket: Ticket, with result: [UInt8]? = nil) -> Party? {
        takeHanded { $0.party.ticket == ticket }.first.flatMap { end($0, result: result) }
    }

    /// Notes that a consumer has failed. Nil if no item is handed out under this ticket.
    mutating func fail(_ ticket: Ticket, because reason: String) -> Failure? {
        guard var item = takeHanded(where: { $0.party.ticket == ticket }).first else { return nil }
        item.failure = reason
        guard item.attempts < item.retries.attemptsMax else { return .dead(bury(item)) }
        pause(item)
        return .paused(item.number, item.retries.pause(after: item.attempts))
    }

    /// Removes parties. Their items come back to the front, in the order in which they were added.
    ///
    /// - Parameter isFailure: True if an item may have caused its consumer's death: that counts as an attempt.
    /// - Returns: Whether a party was removed, and the parties that have waited for the results of items that are dead now.
    mutating func remove(isFailure: Bool, where isGone: (Party) -> Bool) -> (isFound: Bool, told: [Party]) {
        let before = waiting.count
        waiting.removeAll(where: isGone)
        forgetCallers(where: isGone)
        let back = takeHanded { isGone($0.party) }
        var (living, told): ([Item], [Party]) = ([], [])
        for var item in back {
            if isFailure, item.attempts >= item.retries.attemptsMax {
                item.failure = "The consumer ended before finishing the item, in the last of \(item.attempts) attempts."
                if let caller = bury(item) { told.append(caller) }
            } else {
                if !isFailure { item.attempts -= 1 }
                living.append(item)
            }
        }
        takeBack(living)
        return (!back.isEmpty || waiting.count < before, told)
    }

    /// The outcome for the party with a ticket, nil as long as there is none.
    func outcome(of ticket: Ticket) -> Outcome? { outcomes.first { $0.caller.ticket == ticket } }

    /// Forgets parties that wait for results. Their items stay.
    mutating func forgetCallers(where isGone: (Party) -> Bool) {
        func forget(_ item: inout Item) { if item.caller.map(isGone) == true { item.caller = nil } }
        outcomes.removeAll { isGone($0.caller) }
        for index in items.indices { forget(&items[index]) }
        for index in handed.indices { forget(&handed[index].item) }
        for number in paused.keys.sorted() { if var item = paused[number] { forget(&item); paused[number] = item } }
    }

    /// Lets a dead item be tried again, as if it was new.
    mutating func revive(_ number: UInt64) {
        let found = dead.filter { $0.number == number }.map { item in
            Item(number: item.number, bytes: item.bytes, retries: item.retries)
        }
        dead.removeAll { $0.number == number }
        takeBack(found)
    }

    /// Removes an item that is not handed out; false if there is none.
    mutating func discard(_ number: UInt64) -> Bool {
        let count = items.count + paused.count + dead.count
        items.removeAll { $0.number == number }
        dead.removeAll { $0.number == number }
        paused[number] = nil
        return items.count + paused.count + dead.count < count
    }

    // MARK: -

    private mutating func takeHanded(where isWanted: (Handed) -> Bool) -> [Item] {
        let taken = handed.filter(isWanted).map(\.item)
        if !taken.isEmpty { handed.removeAll(where: isWanted) }
        return taken
    }

    private mutating func takeBack(_ back: [Item]) {
        if !back.isEmpty { items = Deque((back + items).sorted { $0.number < $1.number }) }
    }

    private mutating func bury(_ item: Item) -> Party? {
        defer { dead.append(item) }
        return end(item, failure: item.failure)
    }

    private mutating func end(_ item: Item, result: [UInt8]? = nil, failure: String? = nil) -> Party? {
        guard let caller = item.caller else { return nil }
        outcomes.append(Outcome(caller: caller, result: result, failure: failure))
        return caller
    }
}
