import LockstepProtocol

/// A call to one member, as it reaches that member.
struct MemberCall: Sendable {
    /// The incarnation of the member that calls.
    let caller: UInt64
    let group: GroupID
    /// The caller's view. The call runs in that view or in a later one.
    let view: UInt64
    /// The consistency of a query. A direct method sees the state as it is.
    let way: QueryWay
    /// The time at which the caller stops waiting, on the monotonic clock.
    let deadline: Int64
    /// The encoded call: a ``CallHeader`` of a kind that asks for an answer, and the arguments.
    let payload: [UInt8]
    /// Takes the outcome to the caller; called once.
    let reply: @Sendable (MemberReply) -> Void

    /// Replies that the call did not run, and why.
    func refuse(_ reason: String) { reply(.refused(reason)) }
}

/// The reply to a call to one member.
enum MemberReply: Sendable {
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

    let group: GroupID
    /// The number of the caller's view.
    let view: UInt64
    let way: QueryWay
    /// The time that the caller waits, in nanoseconds.
    let patience: Int64
    /// The call in the format of ``CallHeader``, with the number of the question.
    let payload: [UInt8]

    /// The number by which the caller recognizes the answer.
    var question: UInt64 { questionInPayload ?? 0 }

    private var questionInPayload: UInt64? { payload.withUnsafeBytes { CallHeader($0)?.question(in: $0) } }
}

extension MemberCallBytes: ControlValue {
    package var isValid: Bool { group.name.fitsName && way != .readIndex && patience >= 0 && questionInPayload != nil }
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
