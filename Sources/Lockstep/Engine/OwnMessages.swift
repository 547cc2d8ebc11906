import DequeModule
import LockstepProtocol

/// A message of this node whose delivery a caller waits for.
enum InFlight {
    case reply(PendingReply)
    /// A message without payload that marks a place in the order at which these queries are answered.
    case queries([OutgoingQuery])
    /// A message whose deadline has passed: it is still delivered in its turn, but no caller waits for it.
    case abandoned

    /// The earliest deadline of the waiting callers; nil if there are none.
    var deadline: Int64? {
        switch self {
        case .reply(let reply): reply.deadline
        case .queries(let queries): queries.map(\.deadline).min()
        case .abandoned: nil
        }
    }

    /// True if no caller waits for the message any more.
    var isAnswered: Bool {
        switch self {
        case .reply(let reply): reply.isAnswered
        case .queries(let queries): queries.allSatisfy(\.reply.isAnswered)
        case .abandoned: true
        }
    }

    /// Fails those who wait: the outcome is unknown, but for queries, which change nothing.
    func fail(_ unknown: LockstepError, queries error: LockstepError) {
        switch self {
        case .reply(let reply): reply.fail(unknown)
        case .queries(let queries): queries.forEach { $0.reply.fail(error) }
        case .abandoned: break
        }
    }

    /// Fails those whose deadline has passed.
    mutating func expire(at now: Int64) {
        switch self {
        case .reply(let reply) where reply.deadline <= now:
            reply.fail(OwnMessages.outcomeUnknown)
            self = .abandoned
        case .queries(let queries):
            self = .queries(queries.expired(at: now, OwnMessages.unanswered))
        case .reply, .abandoned:
            break
        }
    }
}

/// The messages of this node on their way, in the order in which they will be delivered.
struct OwnMessages {
    /// A message that a caller waits for, with its number among all messages of this node.
    typealias Awaited = (number: UInt64, waiting: InFlight)

    /// This node's place among the members.
    let member: Int
    var queue: Deque<Awaited> = []
    /// Delivered already, in no order, and not stable yet.
    var unstable: Deque<(position: UInt64, reply: PendingReply)> = []
    private var delivered: UInt64 = 0
    /// Queries that have no message to mark their place.
    var unmarked = UnmarkedQueries()
    /// True if this member runs each update before the others.
    let isCanary: Bool
    /// The word in which a canary notes the position that it runs; nil if this member notes none.
    let runningMark: RunningMark?
    /// At the canary, outcomes that may not be shown yet.
    var held = HeldAnswers()

    init(member: Int, isCanary: Bool = false, runningMark: RunningMark? = nil) {
        (self.member, self.isCanary, self.runningMark) = (member, isCanary, runningMark)
    }

    var isEmpty: Bool { queue.isEmpty && unstable.isEmpty && unmarked.isEmpty && held.isEmpty }

    /// The calls that wait for the next message of a member; nil if another node sends it, or no call waits.
    func next(from member: Int) -> InFlight? {
        guard member == self.member, let first = queue.first, first.number == delivered else { return nil }
        return first.waiting
    }

    /// Takes the calls that wait for a message; nil if another node sent it, or no call waits.
    ///
    /// At the canary its outcome is held, and queries are answered behind the messages that run together.
    mutating func take(_ message: OrderedMulticast.Message) -> InFlight? {
        guard message.sender == member else { return nil }
        let waiting = takeNext()
        guard isCanary else { return waiting }
        switch waiting {
        case .reply(let reply): return .reply(held.hold(reply))
        case .queries(let queries):
            unmarked.add(ready: queries)
            return nil
        case .abandoned, nil: return waiting
        }
    }

    /// Takes the calls that wait for the next message of this node; nil if there are none.
    mutating func takeNext() -> InFlight? {
        let number = delivered
        delivered += 1
        guard !queue.isEmpty, queue[0].number == number else { return nil }
        return queue.removeFirst().waiting
    }

    /// Takes the calls that wait for a batch of raw messages. Each is answered when its message is stable, as every
    /// position below `stable` is.
    mutating func take(_ messages: UnsafeBufferPointer<OrderedMulticast.Message>, stable: UInt64) {
        for message in messages where message.sender == member {
            guard case .reply(let reply) = take(message) else { continue }
            if message.position < stable {
                reply.succeed(message.position)
            } else {
                unstable.append((message.position, reply))
            }
        }
    }

    /// Answers those whose messages every member holds.
    mutating func noteStable(below stable: UInt64) {
        while let first = unstable.first, first.position < stable {
            unstable.removeFirst()
            first.reply.succeed(first.position)
        }
    }

    /// Fails the senders of unstable messages at the end of a view that delivers on arrival: it is unknown which
    /// members have those messages.
    mutating func failUnstable() {
        for message in unstable { message.reply.fail(OwnMessages.outcomeUnknown) }
        unstable.removeAll()
    }

    /// The earliest deadline; nil if no caller waits.
    var deadline: Int64? {
        let inFlight = queue.lazy.compactMap(\.waiting.deadline).min()
        let delivered = unstable.lazy.map(\.reply.deadline).min()
        let least = min(inFlight ?? .max, delivered ?? .max, unmarked.deadline ?? .max, held.deadline ?? .max)
        return least == .max ? nil : least
    }

    /// Fails all callers of undelivered messages: the outcome is unknown, except for queries, which change nothing.
    mutating func fail(_ unknown: LockstepError, queries error: LockstepError) {
        for (_, waiting) in queue { waiting.fail(unknown, queries: error) }
        for message in unstable { message.reply.fail(unknown) }
        for query in unmarked.takeAll() { query.reply.fail(error) }
        held.fail(unknown)
        queue.removeAll()
        unstable.removeAll()
    }

    /// Fails all callers that wait for a message; their messages stay in the order.
    mutating func abandon(_ error: LockstepError) {
        for index in queue.indices {
            queue[index].waiting.fail(error, queries: OwnMessages.unanswered)
            queue[index].waiting = .abandoned
        }
        for message in unstable { message.reply.fail(error) }
        unstable.removeAll()
        held.fail(error)
    }

    /// Fails those whose deadline has passed; their messages stay in the order.
    mutating func expire(at now: Int64) {
        for index in queue.indices { queue[index].waiting.expire(at: now) }
        unmarked.expire(at: now)
        held.expire(at: now, OwnMessages.outcomeUnknown)
        unstable.removeAll { message in
            guard message.reply.deadline <= now else { return false }
            message.reply.fail(OwnMessages.outcomeUnknown)
            return true
        }
    }

    fileprivate static let outcomeUnknown = LockstepError(
        .outcomeUnknown,
        "The message was sent, and was not delivered before the deadline. Look at the state before trying again."
    )

    static let unanswered = LockstepError(
        .notExecuted, "The query was not answered before its deadline. It changes nothing: ask again."
    )
}

extension [OutgoingQuery] {
    /// Fails the queries whose deadline has passed, and returns the others.
    func expired(at now: Int64, _ error: LockstepError) -> [OutgoingQuery] {
        filter { query in
            guard query.deadline <= now else { return true }
            query.reply.fail(error)
            return false
        }
    }
}
