import LockstepProtocol

/// A way to answer a query that watchers and waiters need.
@Wire
package enum QueryMode: Hashable, Sendable, Codable {
    /// If the query has no news, the replica answers when its key has some, or after half of the query's time.
    case waiting
    /// If the answer has the hash that the caller knows, the replica answers after the next update, or after half of the query's time.
    /// With a key, only the updates of that key count.
    case awaitingUpdate(key: UInt64?, knownHash: UInt64?)
    /// The answer is a ``QuerySnapshot``.
    case snapshot

    /// True if the query may wait at the replica. Such a query does not count against the limits of the calls in flight.
    package var mayWait: Bool { self != .snapshot }

    /// Returns the hash of an encoded answer.
    package static func hash(of answer: [UInt8]) -> UInt64 { answer.withUnsafeBytes { StableHash.of($0) } }
}

/// The encoded result of a query, with the cursor after the last change that the query has seen.
@Wire
package struct QuerySnapshot: Codable, Sendable {
    package let result: [UInt8]
    package let cursor: ChangeCursor

    package init(result: [UInt8], cursor: ChangeCursor) {
        self.result = result
        self.cursor = cursor
    }
}

/// A call to one member, as it reaches that member.
package struct MemberCall: Sendable {
    /// The incarnation of the member that calls.
    package let caller: UInt64
    package let group: GroupID
    /// The caller's view. The call runs in that view or in a later one.
    package let view: UInt64
    /// The consistency of a query. A direct method sees the state as it is.
    package let way: QueryWay
    /// Nil for an ordinary call.
    let mode: QueryMode?
    /// The time at which the caller stops waiting, on the monotonic clock.
    package let deadline: Int64
    /// The encoded call: a ``CallHeader`` of a kind that asks for an answer, and the arguments.
    package let payload: [UInt8]
    /// Takes the outcome to the caller; called once.
    let reply: @Sendable (MemberReply) -> Void

    package init(
        caller: UInt64, group: GroupID, view: UInt64, way: QueryWay, mode: QueryMode?, deadline: Int64,
        payload: [UInt8],
        reply: @escaping @Sendable (MemberReply) -> Void
    ) {
        self.caller = caller
        self.group = group
        self.view = view
        self.way = way
        self.mode = mode
        self.deadline = deadline
        self.payload = payload
        self.reply = reply
    }

    /// Replies that the call did not run, and why.
    func refuse(_ reason: String) { reply(.refused(reason)) }
}

/// The reply to a call to one member.
package enum MemberReply: Sendable {
    /// The call ran, or its method rejected it.
    case answered(EncodedAnswer)
    /// The call did not run.
    case refused(String)

    /// Returns the reply, with an error in place of a result that exceeds a limit.
    func limited(to limit: ValueLimit) -> MemberReply {
        if case .answered(let answer) = self { .answered(answer.limited(to: limit)) } else { self }
    }
}

// MARK: - On the wire

/// A call to one member, as it travels.
@Wire
package struct MemberCallBytes: Hashable, Sendable, Codable {
    /// The mesh's number for these messages.
    static let kind: UInt16 = 2

    package let group: GroupID
    /// The number of the caller's view.
    package let view: UInt64
    package let way: QueryWay
    /// Nil for an ordinary call.
    package let mode: QueryMode?
    /// The point in the history that a query sees; nil for the present.
    package let point: PastPoint?
    /// The caller's timeout, in nanoseconds. The name of the field is part of the message.
    package let patience: Int64
    /// The call in the format of ``CallHeader``, with the number of the question.
    package let payload: [UInt8]

    package init(
        group: GroupID, view: UInt64, way: QueryWay, mode: QueryMode? = nil, point: PastPoint? = nil, patience: Int64,
        payload: [UInt8]
    ) {
        self.group = group
        self.view = view
        self.way = way
        self.mode = mode
        self.point = point
        self.patience = patience
        self.payload = payload
    }

    /// The number by which the caller recognizes the answer.
    var question: UInt64 { questionInPayload ?? 0 }

    private var questionInPayload: UInt64? { payload.withUnsafeBytes { CallHeader($0)?.question(in: $0) } }
}

extension MemberCallBytes: ControlValue {
    package var isValid: Bool {
        let isOfOneKind = mode == nil || point == nil
        return group.name.fitsName && way != .readIndex && patience >= 0 && questionInPayload != nil && isOfOneKind
    }
}

/// The reply to a call to one member, as it travels.
@Wire
enum MemberReplyBytes: Codable {
    /// The time is that of the latest update that has run on the member.
    case answered(UInt64, EncodedOutcome, time: Int64)
    case refused(UInt64, String)

    /// The mesh's number for these messages.
    static let kind: UInt16 = 3

    init(question: UInt64, _ reply: MemberReply, at time: Int64) {
        switch reply {
        case .answered(let answer): self = .answered(question, EncodedOutcome(answer), time: time)
        case .refused(let reason): self = .refused(question, reason.cutToSentence)
        }
    }

    var question: UInt64 {
        switch self {
        case .answered(let question, _, _), .refused(let question, _): question
        }
    }

    var reply: MemberReply {
        switch self {
        case .answered(_, let outcome, _): .answered(outcome.answer)
        case .refused(_, let reason): .refused(reason)
        }
    }
}

extension MemberReplyBytes: ControlValue {
    var isValid: Bool { true }
}
