import HeapModule

/// The sessions of clients with a group, and the outcomes of their last updates. This is replicated state, equal on all
/// replicas except for the expiries that this node has proposed.
///
/// A repeated update, through whichever member, is answered with its stored outcome. A session ends when its client is
/// silent for the session's timeout; after that none of its updates runs. The member that measures this uses its
/// monotonic clock, which cannot be set, and names the last contact: if the client was heard since, the session goes
/// on. All sessions end when a new history of the group begins.
package struct ClientSessions {
    /// The limit of open sessions; more are refused.
    static let countMax = 4096
    /// The limit of a session's unanswered updates.
    package static let windowMax: UInt64 = 64
    /// The limit of a session's kept results, in bytes. A result that would exceed it is not kept.
    static let keptBytesMax = 1 << 18
    /// The allowed timeouts of a silent session, in nanoseconds.
    package static let timeouts: ClosedRange<Int64> = 100_000_000...86_400_000_000_000
    private static let name = "lockstep.sessions"
    private static let formerName = "lockstep.formerSessions"
    private static let callersName = "lockstep.sessionCallers"

    fileprivate struct Session: Codable, Sendable {
        let timeout: Int64
        /// The number of times that the session's client was heard.
        var heard: UInt64 = 0
        /// The time at which the client was last heard, on this node's monotonic clock: no part of the state. A replica
        /// that receives the state measures anew.
        var heardAt = now()
        /// The update number below which the client has all outcomes.
        var settled: UInt64 = 0
        var outcomes: [UInt64: EncodedOutcome] = [:]
        var keptBytes = 0
        var omitted = OmittedUpdates()

        private enum CodingKeys: CodingKey { case timeout, heard, settled, outcomes, keptBytes, omitted }

        /// The interval between the two expiry checks, in which waiting messages are read.
        var grace: Int64 { timeout / 8 }
    }

    /// The time at which a session is checked again.
    private struct Alarm: Comparable {
        let due: Int64
        let key: SessionKey
        /// The number of times that the client had been heard when a check found it silent, if the next check may end
        /// the session.
        var heard: UInt64?

        /// Alarms with equal times are ordered by key, so that a simulation is reproducible.
        static func < (one: Alarm, other: Alarm) -> Bool {
            one.due != other.due ? one.due < other.due : one.key.precedes(other.key)
        }
    }

    /// The decision on an incoming update.
    enum Admission: Equatable {
        /// The update has not run yet.
        case runs
        /// The update has run, with this outcome.
        case known(EncodedOutcome)
        /// The update has run, or was given up, and its client waits no more.
        case settled
        /// A preceding update has not run, or the client has too many unanswered updates.
        case tooEarly
        /// The session does not exist, or has ended.
        case noSession
    }

    private var sessions: [SessionKey: Session] = [:]
    /// An alarm, perhaps early, for each session whose end was not proposed here, and some for ended sessions.
    private var alarms = Heap<Alarm>()

    /// The sessions of former histories whose ends the actor has not heard of. Each end is an update of its own.
    private var former: Set<SessionKey> = []
    /// The former sessions whose ends were not proposed here, the next one last.
    private var unproposed: [SessionKey] = []

    /// The callers of the open and the former sessions that have named a caller.
    private(set) var callers: [SessionKey: SessionCaller] = [:]

    init() {}

    /// Returns the sessions of some clients, which are named as in ``UpdateContext/client``.
    func keys(of clients: Set<SessionKey>) -> Set<SessionKey> {
        var keys = clients
        for case (let key, .client(let client)) in callers where clients.contains(client) { keys.insert(key) }
        return keys
    }

    var count: Int { sessions.count + former.count }

    /// The number of alarms that this node keeps.
    var alarmCount: Int { alarms.count }

    /// The size of the kept results in the fullest session.
    var keptBytes: Int { sessions.values.reduce(0) { max($0, $1.keptBytes) } }

    // MARK: - In the order

    /// Opens a session; false if there are too many.
    mutating func open(_ key: SessionKey, for caller: SessionCaller? = nil, timeout: Int64, at now: Int64) -> Bool {
        guard sessions.count < Self.countMax else { return false }
        let timeout = min(max(timeout, Self.timeouts.lowerBound), Self.timeouts.upperBound)
        let session = Session(timeout: timeout, heardAt: now)
        sessions[key] = session
        callers[key] = caller
        alarms.insert(Self.alarm(for: session, key))
        return true
    }

    /// Records that the session's client was heard; false if there is no such session.
    mutating func note(alive key: SessionKey, at now: Int64) -> Bool { sessions[key]?.noteAlive(at: now) != nil }

    /// Ends a session at its client's request; false if there is no such session.
    mutating func close(_ key: SessionKey) -> Bool {
        defer { dropSpareAlarms() }
        callers[key] = nil
        return sessions.removeValue(forKey: key) != nil || former.remove(key) != nil
    }

    /// Ends all sessions, because a new history begins. No update of theirs runs from here on.
    mutating func endAll() {
        former.formUnion(sessions.keys)
        sessions = [:]
        proposeAgain()
    }

    /// Ends a session whose client was heard exactly `heard` times; false if it was heard since, or the session has
    /// already ended.
    mutating func expire(_ key: SessionKey, heard: UInt64) -> Bool {
        guard let session = sessions[key], session.heard != heard else { return close(key) }
        // Its end may have been proposed here.
        alarms.insert(Self.alarm(for: session, key))
        dropSpareAlarms()
        return false
    }

    /// Decides whether a client's incoming update runs.
    mutating func admit(_ call: ClientCallID, at now: Int64) -> Admission {
        // A change in place would allocate the frames of the dictionary's accessors.
        guard var session = sessions.removeValue(forKey: call.session) else { return .noSession }
        defer { sessions[call.session] = session }
        session.noteAlive(at: now)
        session.settle(below: call.settled)
        guard call.sequence >= session.settled else { return .settled }
        if let outcome = session.outcomes[call.sequence] { return .known(outcome) }
        if session.omitted.contains(call.sequence) { return .settled }
        guard call.sequence - session.settled < Self.windowMax, session.mayRun(call) else { return .tooEarly }
        session.omitUpdates(overtakenBy: call)
        return .runs
    }

    /// Records the outcome of an admitted update.
    mutating func note(_ outcome: EncodedOutcome, of call: ClientCallID) {
        guard var session = sessions.removeValue(forKey: call.session) else { return }
        session.keep(outcome, of: call.sequence)
        sessions[call.session] = session
    }

    /// Passes over an attempt at an update, because a canary was lost at it.
    ///
    /// - Returns: The outcome of the update: that of an earlier attempt if it has run. Nil if this attempt would not have run it.
    mutating func skip(_ call: ClientCallID, with failure: EncodedOutcome, at now: Int64) -> EncodedOutcome? {
        switch admit(call, at: now) {
        case .known(let outcome): return outcome
        case .settled, .tooEarly, .noSession: return nil
        case .runs:
            sessions[call.session]?.omit(call.sequence)
            note(failure, of: call)
            return failure
        }
    }

    /// Returns the outcome of an update that its client has given up. If it has not run yet, it never does.
    mutating func withdraw(_ sequence: UInt64, of key: SessionKey) -> CallID.Outcome {
        sessions[key]?.withdraw(sequence) ?? .unknown
    }

    // MARK: - Proposing

    /// Returns the time at which to call ``proposeDue(at:_:)`` next, on the monotonic clock.
    mutating func nextDue() -> Int64? { unproposed.isEmpty ? nextAlarm()?.alarm.due : 0 }

    /// Proposes the ends of sessions whose clients are silent, with how often they were heard; `propose` returns false
    /// if it must be called again later.
    ///
    /// Each session is checked twice. A member that was paused finds all clients silent, and has not yet read their
    /// latest messages.
    mutating func proposeDue(at now: Int64, _ propose: (SessionKey, _ heard: UInt64) -> Bool) {
        while let key = unproposed.last {
            guard propose(key, 0) else { return }
            unproposed.removeLast()
        }
        while let (alarm, session) = nextAlarm(), alarm.due <= now {
            if let heard = alarm.heard, now - alarm.due <= session.grace {
                guard propose(alarm.key, heard) else { return }
                alarms.removeMin()
            } else {
                alarms.replaceMin(with: Alarm(due: now + session.grace, key: alarm.key, heard: session.heard))
            }
        }
    }

    /// Forgets earlier proposals, which may have been lost.
    mutating func proposeAgain() {
        alarms = Heap(sessions.map { Self.alarm(for: $0.value, $0.key) })
        unproposed = former.sorted { $1.precedes($0) }
    }

    /// Bounds the alarms of ended sessions. Only the member that proposes takes alarms out otherwise.
    private mutating func dropSpareAlarms() { if alarms.count > 2 * count + 64 { proposeAgain() } }

    private static func alarm(for session: Session, _ key: SessionKey) -> Alarm {
        Alarm(due: session.heardAt + session.timeout - session.grace, key: key)
    }

    private mutating func nextAlarm() -> (alarm: Alarm, session: Session)? {
        while let alarm = alarms.min {
            guard let session = sessions[alarm.key] else {
                alarms.removeMin()
                continue
            }
            let first = Self.alarm(for: session, alarm.key)
            if alarm.heard == session.heard || alarm.due == first.due { return (alarm, session) }
            // The session's client was heard since.
            alarms.replaceMin(with: first)
        }
        return nil
    }

    // MARK: - As state of the replica

    /// Hashes which updates have run, but not their outcomes: an error's text may differ between replicas.
    func hash(into hasher: inout StateHasher) {
        if !former.isEmpty { hasher.combine(former, named: Self.formerName) }
        guard !sessions.isEmpty else { return }
        hasher.combine(sessions.reduce(into: 0 as UInt64) { $0 &+= $1.value.hash(as: $1.key) }, named: Self.name)
    }

    func write(to writer: inout StateWriter) {
        if !sessions.isEmpty { writer.write(sessions, named: Self.name) }
        if !former.isEmpty { writer.write(former, named: Self.formerName) }
        if !callers.isEmpty { writer.write(callers, named: Self.callersName) }
    }

    init(from reader: StateReader) throws {
        sessions = try reader.read(Self.name, or: [:])
        former = try reader.read(Self.formerName, or: [])
        callers = try reader.read(Self.callersName, or: [:])
        proposeAgain()
    }
}

extension ClientSessions.Session {
    fileprivate mutating func noteAlive(at now: Int64) {
        heard += 1
        heardAt = now
    }

    /// True if an update has no predecessor, or its predecessor has run or is settled.
    fileprivate func mayRun(_ call: ClientCallID) -> Bool {
        call.previous == call.sequence || call.previous < settled || outcomes[call.previous] != nil
    }

    /// Forgets the outcomes below a number.
    fileprivate mutating func settle(below number: UInt64) {
        while settled < number, let outcome = outcomes.removeValue(forKey: settled) {
            keptBytes -= outcome.byteCount
            settled += 1
        }
        guard number > settled else { return }
        // The client has given up some updates.
        let ran = outcomes.keys.filter { $0 < number }
        omitted.insert(RangeSet(settled..<number).subtracting(RangeSet(ran.map { $0..<$0 + 1 })), settled: number)
        settled = number
        for sequence in ran { keptBytes -= outcomes.removeValue(forKey: sequence)?.byteCount ?? 0 }
    }

    /// The client has given up the updates between an update and its predecessor. If one ran later, it would break the order.
    fileprivate mutating func omitUpdates(overtakenBy call: ClientCallID) {
        guard call.previous < call.sequence else { return }
        for sequence in max(call.previous + 1, settled)..<call.sequence where outcomes[sequence] == nil {
            omit(sequence)
        }
    }

    fileprivate mutating func omit(_ sequence: UInt64) {
        if sequence < .max { omitted.insert(RangeSet(sequence..<sequence + 1), settled: settled) }
    }

    fileprivate mutating func withdraw(_ sequence: UInt64) -> CallID.Outcome {
        if sequence < omitted.forgottenBelow { return .unknown }
        if omitted.contains(sequence) { return .notExecuted }
        if sequence < settled || outcomes[sequence] != nil { return .executed }
        guard !omitted.isFull else { return .pending }
        omit(sequence)
        return .notExecuted
    }

    fileprivate mutating func keep(_ outcome: EncodedOutcome, of sequence: UInt64) {
        let fits = keptBytes + outcome.byteCount <= ClientSessions.keptBytesMax
        let kept = fits ? outcome : .notKept
        outcomes[sequence] = kept
        keptBytes += kept.byteCount
    }

    fileprivate func hash(as key: SessionKey) -> UInt64 {
        // The numbers of the updates with kept outcomes are summed, so that the dictionary's order does not matter.
        let executed = outcomes.keys.reduce(0 as UInt64) { $0 &+ StableHash.mix($1, 1) }
        let place = StableHash.mix(key.opened, key.nonce)
        return StableHash.mix(
            StableHash.mix(place, heard), StableHash.mix(settled, executed))
    }
}
