import DequeModule
import LockstepProtocol

/// Matches the messages of this node, as one view delivers them, with the callers that wait for them.
package struct OwnMessages {
    /// This node's place among the members.
    let member: Int
    let callers: WaitingCallers
    /// The senders of raw messages that were delivered in no total order, and are not stable yet.
    private var unstable: Deque<(position: UInt64, reply: PendingReply)> = []
    /// The number of this node's next message.
    private(set) var delivered: UInt64 = 0
    /// The queries that take no position.
    var unordered = UnorderedQueries()
    /// True if this member runs each update before the others.
    let isCanary: Bool
    /// True if the canary holds the outcomes. While builds differ, its replica hides them for longer.
    private let holdsOutcomes: Bool
    /// The word in which a canary notes the position that it runs; nil if this member notes none.
    let runningMark: RunningMark?
    /// At the canary, outcomes that may not be shown yet.
    var held = HeldAnswers()

    init(member: Int, callers: WaitingCallers, isCanary: Bool, mixesBuilds: Bool, runningMark: RunningMark?) {
        self.member = member
        self.callers = callers
        self.isCanary = isCanary
        holdsOutcomes = isCanary && !mixesBuilds
        self.runningMark = runningMark
    }

    /// The calls that wait for the next message of a member; nil if another node sends it, or no call waits.
    func next(from member: Int) -> InFlight? { member == self.member ? callers.peek(delivered) : nil }

    /// Takes the calls that wait for a message; nil if another node sent it, or no call waits.
    ///
    /// At the canary the outcome is held, and queries are answered after the messages that run together.
    mutating func take(_ message: OrderedMulticast.Message) -> InFlight? {
        guard message.sender == member else { return nil }
        let waiting = callers.deliver(delivered)
        delivered += 1
        guard isCanary else { return waiting }
        switch waiting {
        case .reply(let reply): return .reply(holdsOutcomes ? held.hold(reply) : reply)
        case .queries(let queries):
            unordered.add(ready: queries)
            return nil
        case nil: return nil
        }
    }

    /// Takes the calls that wait for a batch of raw messages. Each is answered when its message is stable, as every
    /// position below `stable` is.
    mutating func take(_ messages: UnsafeBufferPointer<OrderedMulticast.Message>, stable: UInt64) {
        guard callers.awaitsDelivery else {
            delivered += UInt64(messages.count { [member] in $0.sender == member })
            return
        }
        for message in messages where message.sender == member {
            guard case .reply(let reply) = take(message) else { continue }
            if message.position < stable {
                reply.succeed(message.position)
            } else {
                unstable.append((message.position, reply))
            }
        }
    }

    /// Answers the senders whose messages every member holds.
    mutating func noteStable(below stable: UInt64) {
        while let first = unstable.first, first.position < stable {
            unstable.removeFirst()
            first.reply.succeed(first.position)
        }
    }

    /// Fails the callers of delivered messages whose outcome depends on the other members.
    mutating func failUnconfirmed(_ error: LockstepError) {
        for message in unstable { message.reply.fail(error) }
        unstable.removeAll()
        held.fail(error)
    }
}
