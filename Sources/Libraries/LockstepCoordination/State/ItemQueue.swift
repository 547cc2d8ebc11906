import DequeModule
import Lockstep
import LockstepCollections

/// Items that are handed out one by one, each to the consumer that has waited longest, until they are done or dead.
struct ItemQueue: Codable, Sendable, Equatable {
    @Wire
    struct Item: Codable, Sendable, Equatable {
        /// Grows from one item to the next.
        let number: UInt64
        let bytes: [UInt8]
        var retries: RetryPolicy = RetryPolicy()
        /// The party that waits for the result, nil without one.
        var caller: Party?
        var attempts: Int = 0
        /// The last failure, in words.
        var failure: String?
        /// The ``DueItem/time`` of a paused item; nil for any other item.
        var due: Int64?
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
        /// True if the item was removed before it was done.
        var wasRemoved = false
    }

    /// The consequence of a failure.
    enum Failure: Equatable {
        /// The item is paused for this duration.
        case paused(UInt64, Duration)
        /// The item is dead. The party, if any, waits for its result.
        case dead(Party?)
    }

    /// The items that wait for a consumer, in the order of their numbers.
    private(set) var items = SortedItems()
    private(set) var paused = ReplicatedSortedMap<UInt64, Item>()
    private(set) var handed = ReplicatedArray<Handed>()
    /// The items that have failed too often, in the order of their numbers.
    private(set) var dead = SortedItems()
    private(set) var outcomes = ReplicatedArray<Outcome>()
    private var waiting: Deque<Party> = []
    /// The callers of the waiting, paused and handed items, by the items' numbers. This index saves a visit of all items, and is not encoded.
    private var callers: [UInt64: Party] = [:]

    private enum CodingKeys: CodingKey { case items, paused, handed, dead, outcomes, waiting }

    /// True if no item is left but dead ones, and no party waits.
    var isIdle: Bool {
        items.isEmpty && paused.isEmpty && handed.isEmpty && outcomes.isEmpty && waiting.isEmpty
    }

    /// Returns the first items in a state whose numbers are above `number`, in their order.
    func items(_ state: WorkState, after number: UInt64 = 0, max: Int = .max) -> [Item] {
        func first(of sorted: some Sequence<Item>) -> [Item] {
            Array(sorted.lazy.drop { $0.number <= number }.prefix(max))
        }
        return switch state {
        case .waiting: first(of: items.byNumber[number...].lazy.map(\.value))
        case .paused: first(of: paused[number...].lazy.map(\.value))
        case .handedOut: first(of: handed.map(\.item).sorted { $0.number < $1.number })
        case .dead: first(of: dead.byNumber[number...].lazy.map(\.value))
        }
    }

    mutating func offer(_ item: Item) {
        items.insert(item)
        callers[item.number] = item.caller
    }

    /// Keeps an item until ``resume(_:)``.
    mutating func pause(_ item: Item) {
        paused[item.number] = item
        callers[item.number] = item.caller
    }

    /// Notes the time at which a paused item is due.
    mutating func setDue(_ due: DueItem) { paused[due.number]?.due = due.time }

    /// Requeues a paused item that is due, ahead of items added later.
    mutating func resume(_ number: UInt64) {
        guard var item = paused.removeValue(forKey: number) else { return }
        item.due = nil
        takeBack([item])
    }

    mutating func wait(_ party: Party) { waiting.append(party) }

    /// Hands out waiting items to waiting consumers. Returns the new pairs.
    mutating func handOut() -> [Handed] {
        var new: [Handed] = []
        while !waiting.isEmpty, var item = items.first {
            items.remove(item.number)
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
        let waits = waiting.contains { $0.ticket == ticket } || callers.values.contains { $0.ticket == ticket }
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
        let back = takeHanded { isGone($0.party) }
        var living: [Item] = []
        var told: [Party] = []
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

    /// Removes and returns the outcomes for some parties.
    mutating func takeOutcomes(where isGone: (Party) -> Bool) -> [Outcome] { outcomes.take { isGone($0.caller) } }

    /// Forgets parties that wait for results. Their items stay.
    mutating func forgetCallers(where isGone: (Party) -> Bool) {
        outcomes.take { isGone($0.caller) }
        for number in callers.filter({ isGone($0.value) }).keys {
            callers[number] = nil
            if items.byNumber[number] != nil {
                items.byNumber[number]?.caller = nil
            } else if paused[number] != nil {
                paused[number]?.caller = nil
            } else if let index = handed.firstIndex(where: { $0.item.number == number }) {
                handed[index].item.caller = nil
            }
        }
    }

    func isDead(_ number: UInt64) -> Bool { dead.byNumber[number] != nil }

    /// Lets a dead item be tried again, as if it was new.
    mutating func revive(_ number: UInt64) {
        guard let item = dead.remove(number) else { return }
        takeBack([Item(number: number, bytes: item.bytes, retries: item.retries)])
    }

    /// Ends the wait for the result of a waiting or paused item that is about to be removed. Returns the party that has waited.
    mutating func endWait(forRemoved number: UInt64) -> Party? {
        let item = paused[number] ?? items.byNumber[number]
        guard let caller = item?.caller else { return nil }
        outcomes.append(Outcome(caller: caller, result: nil, failure: nil, wasRemoved: true))
        return caller
    }

    /// Removes an item that is not handed out; false if there is none.
    mutating func discard(_ number: UInt64) -> Bool {
        let removed = items.remove(number) ?? paused.removeValue(forKey: number) ?? dead.remove(number)
        guard removed != nil else { return false }
        callers[number] = nil
        return true
    }

    // MARK: -

    private mutating func takeHanded(where isWanted: (Handed) -> Bool) -> [Item] {
        handed.take(where: isWanted).map(\.item)
    }

    private mutating func takeBack(_ back: [Item]) {
        for item in back { items.insert(item) }
    }

    private mutating func bury(_ item: Item) -> Party? {
        defer { dead.insert(item) }
        return end(item, failure: item.failure)
    }

    private mutating func end(_ item: Item, result: [UInt8]? = nil, failure: String? = nil) -> Party? {
        guard let caller = item.caller else { return nil }
        callers[item.number] = nil
        outcomes.append(Outcome(caller: caller, result: result, failure: failure))
        return caller
    }
}

extension ItemQueue {
    init(from decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: CodingKeys.self)
        items = try fields.decode(SortedItems.self, forKey: .items)
        paused = try fields.decode(ReplicatedSortedMap<UInt64, Item>.self, forKey: .paused)
        handed = try fields.decode(ReplicatedArray<Handed>.self, forKey: .handed)
        dead = try fields.decode(SortedItems.self, forKey: .dead)
        outcomes = try fields.decode(ReplicatedArray<Outcome>.self, forKey: .outcomes)
        waiting = try fields.decode(Deque<Party>.self, forKey: .waiting)
        for item in items { callers[item.number] = item.caller }
        for (number, item) in paused { callers[number] = item.caller }
        for one in handed { callers[one.item.number] = one.item.caller }
    }
}

extension ReplicatedArray {
    /// Removes and returns the elements that match.
    @discardableResult
    fileprivate mutating func take(where isWanted: (Element) -> Bool) -> [Element] {
        enumerated().filter { isWanted($0.element) }.reversed().map { remove(at: $0.offset) }.reversed()
    }
}
