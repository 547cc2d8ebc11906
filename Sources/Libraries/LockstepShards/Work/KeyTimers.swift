/// A future call that belongs to a key.
@Wire
struct KeyTimer: Codable, Sendable {
    /// The due time, in nanoseconds on the clock of the updates.
    var due: Int64
    /// The place among the timers of one due time, which run in the order in which they were set.
    let order: UInt64
    /// A hash of the timer's identifier, which tells the timer from a later timer of the same name.
    let serial: UInt64
    let call: EncodedCall
    /// The keys that the call names beside the timer's own key.
    let otherKeys: [UInt64]
    /// The number of times that a full outbox has refused the call; nil for none.
    var refusals: Int?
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
            due = timer.due
            order = timer.order
            self.item = item
        }

        static func < (one: Self, other: Self) -> Bool {
            (one.due, one.order, one.item) < (other.due, other.order, other.item)
        }
    }

    /// The group's timer that wakes the shard.
    struct WakeUp: Codable, Sendable {
        let due: Int64
        let id: EffectID
    }

    private(set) var table = KeyTable<KeyTimer>()
    /// The serial of each timer that has not begun to fire in this shard.
    var alarms = ReplicatedSortedMap<Alarm, UInt64>()
    var wakeUp: WakeUp?

    /// Sets a timer, or removes it. The alarms of a borrowed key change only when its loan returns.
    mutating func set(_ timer: KeyTimer?, as item: KeyItem, isBorrowed: Bool) {
        let former = exchange(&table[item], with: timer)
        if isBorrowed { return }
        if let former { alarms.removeValue(forKey: Alarm(item, former)) }
        if let timer { alarms[Alarm(item, timer)] = timer.serial }
    }

    /// Lets the timers take part in a move or a loan. A timer that has moved may fire a second time, which then finds it gone.
    mutating func join(_ work: inout KeyedMapVisit, isBorrowed: Bool) {
        let (removed, added) = work.visit(&table, named: .timers)
        if isBorrowed || removed.isEmpty && added.isEmpty { return }
        // A timer that returns unchanged may be firing already, and must not fire again with each loan.
        var gone = Dictionary(uniqueKeysWithValues: removed.map { item, timer in (Alarm(item, timer), timer.serial) })
        for (item, timer) in added where gone.removeValue(forKey: Alarm(item, timer)) != timer.serial {
            alarms[Alarm(item, timer)] = timer.serial
        }
        for alarm in gone.keys { alarms.removeValue(forKey: alarm) }
    }

    /// Gives each timer an alarm again, because a repair has dropped the transactions of the timers that were firing.
    mutating func renewAlarms() {
        for (item, timer) in table { alarms[Alarm(item, timer)] = timer.serial }
    }

    mutating func visitState<Visitor: StateVisitor & ~Copyable>(with visitor: inout Visitor) throws(Visitor.Failure) {
        try visitor.visit(collection: &table, named: KeyTableName.timers.rawValue)
        try visitor.visit(collection: &alarms, named: "lockstep.alarms")
        try visitor.visit(&wakeUp, named: "lockstep.wakeUp")
    }
}
