/// The part of a replica's state beside the actor's properties: the effects of updates, the sessions of clients, and the parts of
/// long messages.
struct Effects {
    var timers = Timers()
    var outbox = Outbox()
    var postponed = PostponedCalls()
    var forwarded = ForwardedCalls()
    var sessions = ClientSessions()
    var parts = PartialMessages()
    var unseenRequests = UnseenRequests()
    var trappedCalls = TrappedCalls()

    init() {}

    /// True if no timer is pending, no session can end, and no effect waits to begin.
    var isIdle: Bool { timers.count == 0 && sessions.count == 0 && !outbox.hasNews }

    /// - Parameter heldCalls: The calls that a shard keeps outside the outbox.
    func count(of work: DeferredWork, heldCalls: Int) -> Int {
        switch work {
        case .timers: timers.count
        case .calls: outbox.callCount + heldCalls
        case .effects: outbox.count - outbox.callCount
        }
    }

    func hash(into hasher: inout StateHasher) {
        timers.hash(into: &hasher)
        outbox.hash(into: &hasher)
        postponed.hash(into: &hasher)
        forwarded.hash(into: &hasher)
        sessions.hash(into: &hasher)
        parts.hash(into: &hasher)
        unseenRequests.hash(into: &hasher)
        trappedCalls.hash(into: &hasher)
    }

    func write(to writer: inout StateWriter) {
        timers.write(to: &writer)
        outbox.write(to: &writer)
        postponed.write(to: &writer)
        forwarded.write(to: &writer)
        sessions.write(to: &writer)
        parts.write(to: &writer)
        unseenRequests.write(to: &writer)
        trappedCalls.write(to: &writer)
    }

    init(from reader: StateReader) throws {
        timers = try Timers(from: reader)
        outbox = try Outbox(from: reader)
        postponed = try PostponedCalls(from: reader)
        forwarded = try ForwardedCalls(from: reader)
        sessions = try ClientSessions(from: reader)
        parts = try PartialMessages(from: reader)
        unseenRequests = try UnseenRequests(from: reader)
        trappedCalls = try TrappedCalls(from: reader)
    }

    /// Restarts all pending effects, which another member may or may not have run.
    mutating func takeOver() {
        timers.proposeAgain()
        outbox.beginAgain()
        sessions.proposeAgain()
    }
}
