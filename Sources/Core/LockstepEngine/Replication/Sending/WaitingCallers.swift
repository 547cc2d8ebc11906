import DequeModule

/// The callers that wait for one message of this node, or for one look at its replica.
package enum InFlight {
    case reply(PendingReply)
    /// Queries that are answered together.
    case queries([OutgoingQuery])

    /// True if no caller waits any more.
    package var isAnswered: Bool {
        switch self {
        case .reply(let reply): reply.isAnswered
        case .queries(let queries): queries.allSatisfy(\.reply.isAnswered)
        }
    }

    /// Fails the caller of an update with `unknown`, and the callers of queries, which change nothing, with `error`.
    func fail(_ unknown: LockstepError, queries error: LockstepError) {
        switch self {
        case .reply(let reply): reply.fail(unknown)
        case .queries(let queries): for query in queries { query.reply.fail(error) }
        }
    }

    /// Fails the callers of a group that has ended.
    func fail(because error: LockstepError) { fail(.unknown(after: error), queries: error) }

    /// Visits the unanswered callers, each with its deadline and the error that it gets then.
    func forEachCaller(_ body: (PendingReply, _ deadline: Int64, LockstepError) -> Void) {
        switch self {
        case .reply(let reply):
            if !reply.isAnswered { body(reply, reply.deadline, .undelivered) }
        case .queries(let queries):
            for query in queries where !query.reply.isAnswered { body(query.reply, query.deadline, .unanswered) }
        }
    }
}

/// The record of the callers whose messages and queries the poller has taken from a ``SendQueue``. A caller stays in it until it is
/// answered, wherever its call runs, so its deadline holds also while the poller or a dedicated thread is stuck.
///
/// `@unchecked Sendable`: only the thread that turns the loop changes the lists, under the queue's lock. That thread reads them
/// without the lock, and all others with it.
package final class WaitingCallers: @unchecked Sendable {
    /// The callers of a message, with its number among this node's messages of the view.
    package typealias Entry = (number: UInt64, waiting: InFlight)

    /// The limit of replies that are kept for reuse: about 600 KB.
    static var spareMax: Int { 4096 }

    /// The callers of sent messages, in delivery order.
    @exclusivity(unchecked) private var sent: Deque<Entry> = []
    /// The number of entries of `sent` that were delivered. Other threads do not read it.
    @exclusivity(unchecked) private var delivered = 0
    /// The callers that wait for no delivery: their call runs, its outcome is held, or it takes no position.
    @exclusivity(unchecked) private var others: Deque<InFlight> = []
    /// The length at which `others` is swept: a slow call at its front must not keep all answered calls.
    @exclusivity(unchecked) private var sweepCount = 0
    /// Answered callers whose results may run a user's `deinit`, which must not happen under the lock.
    @exclusivity(unchecked) private var forgotten: [InFlight] = []

    // MARK: - Without the lock, on the thread that turns the loop

    var count: Int { sent.count + others.count }

    var undeliveredCount: Int { sent.count - delivered }

    /// True if the record holds at most one reply, which is answered and keeps nothing alive.
    var isSpent: Bool {
        guard count == 1, case .reply(let reply) = sent.first?.waiting else { return count == 0 }
        return reply.isAnswered && reply.isPlain
    }

    func releaseForgotten() { if !forgotten.isEmpty { forgotten.removeAll(keepingCapacity: true) } }

    /// True if a caller waits for a message that is sent and not yet delivered.
    var awaitsDelivery: Bool { delivered < sent.count }

    /// Returns the callers of the message that is delivered next; nil if it has none.
    func peek(_ number: UInt64) -> InFlight? {
        awaitsDelivery && sent[delivered].number == number ? sent[delivered].waiting : nil
    }

    /// Notes that a message is delivered, and returns its callers.
    func deliver(_ number: UInt64) -> InFlight? {
        guard let waiting = peek(number) else { return nil }
        delivered += 1
        return waiting
    }

    // MARK: - Under the lock

    /// All callers. Any thread may ask.
    var all: [InFlight] { sent.map(\.waiting) + others }

    /// Moves the callers of messages that are sent into the record.
    func add(_ entries: inout [Entry]) {
        entries.reverse()
        while let entry = entries.popLast() { sent.append(entry) }
    }

    /// Adds queries that take no position.
    func add(_ queries: [OutgoingQuery]) { others.append(.queries(queries)) }

    /// Forgets the answered callers. Keeps their replies in `spare`, since allocating one is slow.
    func forgetAnswered(spare: inout Deque<PendingReply>) {
        while delivered > 0 {
            delivered -= 1
            switch sent.removeFirst().waiting {
            case .reply(let reply):
                if !reply.isAnswered || !reply.isPlain {
                    others.append(.reply(reply))
                } else if spare.count < Self.spareMax {
                    spare.append(reply)
                }
            case .queries(let queries):
                others.append(.queries(queries))
            }
        }
        while others.first?.isAnswered == true { forgotten.append(others.removeFirst()) }
        guard others.count > sweepCount else { return }
        forgotten += others
        others.removeAll(where: \.isAnswered)
        sweepCount = 2 * others.count + 64
    }

    /// Takes the callers of the messages that are not delivered.
    func takeUndelivered() -> Deque<Entry> {
        defer { sent.removeLast(undeliveredCount) }
        return Deque(sent[delivered...])
    }
}

extension Deque<WaitingCallers.Entry> {
    /// Takes the callers of message `number` from the front; nil if it has none.
    mutating func take(_ number: UInt64) -> InFlight? { first?.number == number ? removeFirst().waiting : nil }
}

extension LockstepError {
    static let undelivered = LockstepError(
        .outcomeUnknown,
        "The message was sent, and was not delivered before the deadline. Look at the state before trying again."
    )

    static let unanswered = LockstepError(
        .notExecuted, "The query was not answered before its deadline. It changes nothing: ask again."
    )
}
