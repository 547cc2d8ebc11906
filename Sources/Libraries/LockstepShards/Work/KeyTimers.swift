/// A future call that belongs to a key.
@Wire
struct KeyTimer: Codable, Sendable {
    /// The due time, in nanoseconds on the clock of the updates.
    let due: Int64
    /// The place among the timers of one due time, which run in the order in which they were set.
    let order: UInt64
    /// A hash of the timer's identifier, which tells the timer from a later timer of the same name.
    let serial: UInt64
    let call: EncodedCall
    /// The keys that the call names beside the timer's own key.
    let otherKeys: [UInt64]
    /// The nanoseconds between two runs; nil for a timer that runs once.
    var period: Int64?
    /// The number of times that a full outbox has refused the call; nil for none.
    var refusals: Int?
    /// The time of the next attempt after a refusal, in nanoseconds.
    var retryAt: Int64?
    /// True while the timer waits for the end of the client whose number is its ``order``; otherwise nil. Such a timer is never due.
    var waitsForClient: Bool?

    /// The bytes that begin with the encoded key of an actor by key; nil for a timer that brings an outcome again.
    var keyAndArguments: [UInt8]? {
        switch ShardMethod(number: call.method) {
        case nil: call.arguments
        // The shard has encoded the argument itself.
        case .endSession: (try? ShardMethod.argument(of: call) as SessionEnd)?.actorKey
        default: nil
        }
    }

    /// Returns the key of the timer's actor; nil if the timer has none.
    func actorKey<Key: ShardKey>(as type: Key.Type) -> Key? {
        // A key that this release cannot decode is no key of the running actor.
        try? keyAndArguments?.withUnsafeBytes { bytes in
            var reader = WireReader(bytes)
            return try reader.read(type)
        }
    }

    /// Returns the timer that follows a run of this timer; nil unless this timer repeats.
    func next(at now: Timestamp) -> KeyTimer? {
        guard let period else { return nil }
        let next = TimerPlan.due(after: Timestamp(nanoseconds: due), period: period, at: now)
        return KeyTimer(
            due: next.nanoseconds, order: order, serial: serial, call: call, otherKeys: otherKeys, period: period)
    }
}

/// The timers of a shard's keys. They need only one timer of the group, which wakes the shard when the first of them is due.
struct KeyTimers {
    /// A timer's place in the order of time.
    @Wire
    struct Alarm: Codable, Sendable, Hashable, Comparable {
        let due: Int64
        let order: UInt64
        let item: KeyItem

        init(_ item: KeyItem, _ timer: KeyTimer) {
            due = timer.retryAt ?? timer.due
            order = timer.order
            self.item = item
        }

        /// Creates a place before the timers that wait for a client.
        init(firstOfClient number: UInt64) {
            due = .max
            order = number
            item = KeyItem(owner: 0, number: 0)
        }

        static func < (one: Self, other: Self) -> Bool {
            (one.due, one.order, one.item) < (other.due, other.order, other.item)
        }
    }

    /// A timer's place among the timers of its key.
    @Wire
    struct QueuePlace: Codable, Sendable, Hashable, Comparable {
        let item: KeyItem
        let due: Int64
        let order: UInt64

        init(_ item: KeyItem, _ timer: KeyTimer) {
            self.item = item
            due = timer.due
            order = timer.order
        }

        /// Creates a place before all timers of a key.
        init(firstOf owner: UInt64) {
            item = KeyItem(owner: owner, number: 0)
            due = .min
            order = 0
        }

        static func < (one: Self, other: Self) -> Bool {
            (one.item.owner, one.due, one.order, one.item) < (other.item.owner, other.due, other.order, other.item)
        }
    }

    /// The group's timer that wakes the shard.
    struct WakeUp: Codable, Sendable {
        let due: Int64
        let id: EffectID
    }

    /// The most timers of one key. It stops a timer that multiplies, before the other keys lack memory.
    static let countMaxOfKey = 1 << 16

    private(set) var table = KeyTable<KeyTimer>()
    /// The serial of each timer that has not begun to fire in this shard.
    private(set) var alarms = ReplicatedSortedMap<Alarm, UInt64>()
    /// The serial of each timer that has been due, and has not run. Only the first such timer of a key may run.
    private var overdue = ReplicatedSortedMap<QueuePlace, UInt64>()
    /// The numbers of the clients that may have ended, and for which timers may wait. The values have no meaning.
    private(set) var clientsToCheck = ReplicatedSortedMap<UInt64, Bool>()
    var wakeUp: WakeUp?

    /// Sets a timer, or removes it. The alarms of a borrowed key change only when its loan returns.
    mutating func set(_ timer: KeyTimer?, as item: KeyItem, isBorrowed: Bool) {
        let former = exchange(&table[item], with: timer)
        if isBorrowed { return }
        if let former { disarm(item, former) }
        if let timer { arm(item, timer) }
    }

    /// Throws if a key has no room for a timer.
    func checkRoom(for item: KeyItem) throws(LockstepError) {
        guard table.count >= Self.countMaxOfKey, table[item] == nil,
            table.items(of: item.owner...item.owner).count >= Self.countMaxOfKey
        else { return }
        throw LockstepError(
            .outboxFull,
            "The key has \(Self.countMaxOfKey) timers, which is the limit. Cancel those that are not needed.")
    }

    private mutating func arm(_ item: KeyItem, _ timer: KeyTimer) {
        alarms[Alarm(item, timer)] = timer.serial
        let place = QueuePlace(item, timer)
        // In a move, a timer can arrive after a later timer of its key has begun to fire.
        if timer.refusals != nil || firstOverdue(from: place) != nil { overdue[place] = timer.serial }
    }

    /// Forgets a timer that has left the table, and lets the timer fire again that has waited for it.
    private mutating func disarm(_ item: KeyItem, _ timer: KeyTimer) {
        alarms.removeValue(forKey: Alarm(item, timer))
        let place = QueuePlace(item, timer)
        overdue.removeValue(forKey: place)
        guard let next = firstOverdue(from: QueuePlace(firstOf: item.owner)), place < next,
            let waiting = table[next.item]
        else { return }
        alarms[Alarm(next.item, waiting)] = waiting.serial
    }

    /// Returns the first overdue timer of a place's key that is not before that place.
    private func firstOverdue(from start: QueuePlace) -> QueuePlace? {
        guard !overdue.isEmpty, let first = overdue[start...].first?.key else { return nil }
        return first.item.owner == start.item.owner ? first : nil
    }

    /// Notes that a client may have ended.
    mutating func check(client number: UInt64) {
        if firstAlarm(ofClient: number) != nil { clientsToCheck[number] = true }
    }

    /// Notes that any client may have ended.
    mutating func checkAllClients() {
        for (alarm, _) in alarms[Alarm(firstOfClient: ClientRoster.unlisted)...] { clientsToCheck[alarm.order] = true }
    }

    /// Removes the next alarm that waits for a client that has ended. Returns nil, and ends the check of that client, if there is none.
    mutating func takeAlarm(ofClient number: UInt64, hasEnded: Bool) -> (alarm: Alarm, serial: UInt64)? {
        guard hasEnded, let first = firstAlarm(ofClient: number) else {
            clientsToCheck.removeValue(forKey: number)
            return nil
        }
        alarms.removeValue(forKey: first.key)
        return (first.key, first.value)
    }

    private func firstAlarm(ofClient number: UInt64) -> (key: Alarm, value: UInt64)? {
        guard let first = alarms[Alarm(firstOfClient: number)...].first, first.key.order == number else { return nil }
        return first
    }

    /// Notes that a timer has begun to fire.
    mutating func noteDue(_ alarm: Alarm) {
        alarms.removeValue(forKey: alarm)
        if let timer = table[alarm.item] { overdue[QueuePlace(alarm.item, timer)] = timer.serial }
    }

    /// Returns true if an earlier timer of the same key may not have run. A borrowed key has no index in this shard.
    func mustWait(_ item: KeyItem, _ timer: KeyTimer, isBorrowed: Bool) -> Bool {
        let place = QueuePlace(item, timer)
        if isBorrowed {
            return table.items(of: item.owner...item.owner).contains { QueuePlace($0.key, $0.value) < place }
        }
        // A timer that has moved while it fired is not overdue here yet, and still has an alarm.
        return firstOverdue(from: QueuePlace(firstOf: item.owner)) != place
    }

    /// Lets the timers take part in a move or a loan. A timer that has moved may fire a second time, which then finds it gone.
    mutating func join(_ work: inout KeyedMapVisit, isBorrowed: Bool) {
        let (removed, added) = work.visit(&table, named: .timers)
        if isBorrowed || removed.isEmpty && added.isEmpty { return }
        // A timer that returns unchanged may be firing already, and must not fire again with each loan.
        func serials(of timers: [(KeyItem, KeyTimer)]) -> [Alarm: UInt64] {
            Dictionary(uniqueKeysWithValues: timers.map { item, timer in (Alarm(item, timer), timer.serial) })
        }
        let before = serials(of: removed)
        let after = serials(of: added)
        for (item, timer) in removed where after[Alarm(item, timer)] != timer.serial { disarm(item, timer) }
        for (item, timer) in added where before[Alarm(item, timer)] != timer.serial {
            arm(item, timer)
            // The client may have ended while the timer was in another shard.
            if timer.waitsForClient == true { check(client: timer.order) }
        }
    }

    /// Gives each timer an alarm again, because a repair has dropped the transactions of the timers that were firing.
    mutating func renewAlarms() {
        for (item, timer) in table { alarms[Alarm(item, timer)] = timer.serial }
        checkAllClients()
    }

    mutating func visitState<Visitor: StateVisitor & ~Copyable>(with visitor: inout Visitor) throws(Visitor.Failure) {
        try visitor.visit(collection: &table, named: KeyTableName.timers.rawValue)
        try visitor.visit(collection: &alarms, named: "lockstep.alarms")
        try visitor.visit(collection: &overdue, named: "lockstep.overdueTimers")
        try visitor.visit(collection: &clientsToCheck, named: "lockstep.clientsToCheck")
        try visitor.visit(&wakeUp, named: "lockstep.wakeUp")
    }
}
