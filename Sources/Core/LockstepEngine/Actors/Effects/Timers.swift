import HeapModule

/// The timers of a replica. They are replicated state, except for the record of which ones this node has proposed.
///
/// The proposing member measures delays by its monotonic clock, so setting a clock makes no timer run early or late.
struct Timers {
    /// A future call of the group's own actor.
    struct Timer: Codable, Sendable {
        /// The due time, on the clock of the updates.
        var due: Timestamp
        /// The message of the call.
        let call: [UInt8]
        /// The nanoseconds between two runs; nil for a timer that runs once.
        let period: Int64?
        let name: String?

        init(_ call: EncodedCall, due: Timestamp, period: Int64? = nil, name: String? = nil) {
            var message = CallArguments()
            message.begin(CallHeader(.call, method: call.method))
            message.add(encodedBytes: call.arguments)
            self.call = message.bytes
            self.due = due
            self.period = period
            self.name = name
        }

        /// True if the timer calls no method of the actor, and carries a ``RuntimeNotice``.
        var isOfRuntime: Bool { call.withUnsafeBytes { CallHeader($0)?.method } == RuntimeMethod.notice }
    }

    /// A timer's place in the order of time.
    private struct Alarm: Comparable {
        /// The due time, on this node's monotonic clock.
        let due: Int64
        let place: EffectID.Place

        static func < (one: Alarm, other: Alarm) -> Bool { (one.due, one.place) < (other.due, other.place) }
    }

    static let countMax = 1 << 20
    private static let name = "lockstep.timers"

    private var pending: PendingEffects<Timer>
    /// The place of each pending timer that has a name.
    private(set) var places: [String: EffectID.Place] = [:]
    /// The timers not yet proposed by this node, and some that are no longer pending.
    private var alarms = Heap<Alarm>()
    /// The due times of the pending timers, on this node's monotonic clock.
    private var dues: [EffectID.Place: Int64] = [:]
    /// The update that set a timer last, and when it ran here: its timers are due in the order that it has given them.
    private var latest: (version: UInt64, ranAt: Int64) = (.max, 0)

    init() { pending = PendingEffects() }

    var count: Int { pending.count }

    /// The pending timers, in no order.
    var all: some Sequence<Timer> { pending.values.values }

    /// The due time of the first timer, on the clock of the updates. It takes linear time to find.
    var earliest: Timestamp? { pending.values.values.lazy.map(\.due).min() }

    /// Sets a timer in an update, whose time is `present`.
    mutating func set(_ timer: Timer, at place: EffectID.Place, present: Timestamp) {
        if latest.version != place.version { latest = (place.version, now()) }
        add(timer, at: place)
        noteDue(place, timer, since: latest.ranAt, present: present)
    }

    private mutating func add(_ timer: Timer, at place: EffectID.Place) {
        pending.add(timer, at: place)
        if let name = timer.name { places[name] = place }
    }

    private mutating func noteDue(_ place: EffectID.Place, _ timer: Timer, since start: Int64, present: Timestamp) {
        let due = start.deadline(after: max(0, (timer.due - present).nanoseconds))
        dues[place] = due
        alarms.insert(Alarm(due: due, place: place))
    }

    /// Takes a timer that is due, or that is cancelled; nil if it is no longer pending.
    mutating func take(_ place: EffectID.Place) -> Timer? {
        defer { if alarms.count > 2 * count + 64 { proposeAgain() } }
        dues[place] = nil
        let timer = pending.remove(place)
        if let name = timer?.name, places[name] == place { places[name] = nil }
        return timer
    }

    /// Takes a timer to run it, and sets a repeating timer again. Returns nil if the timer is not pending, or has just run.
    mutating func fire(_ place: EffectID.Place, at present: Timestamp) -> Timer? {
        guard let timer = pending[place] else { return nil }
        guard let period = timer.period else { return take(place) }
        // Two members may have proposed the same run.
        guard timer.due <= present else { return nil }
        _ = take(place)
        var next = timer
        next.due = TimerPlan.due(after: timer.due, period: period, at: present)
        setAgain(next, at: place, present: present)
        return timer
    }

    /// Sets a timer whose place is not of the running update.
    mutating func setAgain(_ timer: Timer, at place: EffectID.Place, present: Timestamp) {
        add(timer, at: place)
        noteDue(place, timer, since: now(), present: present)
    }

    func contains(_ place: EffectID.Place) -> Bool { pending[place] != nil }

    /// Makes a timer pending that is due and has not run.
    mutating func putBack(_ timer: Timer, at place: EffectID.Place) {
        _ = take(place)
        add(timer, at: place)
        dues[place] = now()
    }

    // MARK: - Proposing

    /// Returns the due time of the next timer that was not proposed here, on the monotonic clock.
    mutating func nextDue() -> Int64? { nextAlarm()?.due }

    /// Proposes the timers that are due and were not proposed here, until `propose` returns false.
    mutating func proposeDue(at now: Int64, _ propose: (EffectID.Place, Timer) -> Bool) {
        while let alarm = nextAlarm(), alarm.due <= now, let timer = pending[alarm.place],
            propose(alarm.place, timer)
        {
            alarms.removeMin()
        }
    }

    /// Forgets earlier proposals, which may have been lost.
    mutating func proposeAgain() { alarms = Heap(dues.map { Alarm(due: $0.value, place: $0.key) }) }

    /// Forgets the earlier proposal of one timer.
    mutating func proposeAgain(_ place: EffectID.Place) {
        if let due = dues[place] { alarms.insert(Alarm(due: due, place: place)) }
    }

    private mutating func nextAlarm() -> Alarm? {
        while let alarm = alarms.min {
            if dues[alarm.place] == alarm.due { return alarm }
            alarms.removeMin()
        }
        return nil
    }

    // MARK: - As state of the replica

    func hash(into hasher: inout StateHasher) { pending.hash(into: &hasher, as: Self.name) }

    func write(to writer: inout StateWriter) { pending.write(to: &writer, as: Self.name) }

    /// Reads the timers. None of them is due before ``plan(from:)`` has been called.
    init(from reader: StateReader) throws {
        pending = try PendingEffects(from: reader, as: Self.name)
        for (place, timer) in pending.values { if let name = timer.name { places[name] = place } }
    }

    /// Plans timers whose delays began on another node or before a replay, by the time that remains after `present`.
    mutating func plan(from present: Timestamp) {
        alarms = Heap()
        let start = now()
        for (place, timer) in pending.values { noteDue(place, timer, since: start, present: present) }
    }
}
