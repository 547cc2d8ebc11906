/// A message from a ``JournalProcess`` to its parent.
package enum JournalMessage: MemberMessage {
    /// A call of the process was answered.
    case answer(JournalAnswer)
    /// The next update in the member's replica.
    case entry(UInt64)
    /// The member has reported its whole replica.
    case end

    package static let mark = "#lockstep-journal"

    package init?(_ kind: Substring, _ fields: inout MessageFields) {
        switch kind {
        case "update", "query":
            self = .answer(
                JournalAnswer(
                    update: kind == "update" ? fields.take("update") : nil, position: fields.take("position"),
                    began: fields.take("began"), ended: fields.take("ended")))
        case "entry": self = .entry(fields.take("update"))
        case "end": self = .end
        default: return nil
        }
    }

    package var content: (kind: String, fields: [(String, UInt64)]) {
        switch self {
        case .answer(let answer):
            let fields = [("position", answer.position), ("began", answer.began), ("ended", answer.ended)]
            guard let update = answer.update else { return ("query", fields) }
            return ("update", [("update", update)] + fields)
        case .entry(let update): return ("entry", [("update", update)])
        case .end: return ("end", [])
        }
    }
}

/// An answered call of the journal.
package struct JournalAnswer: Equatable {
    /// The update's number, which is unique in its cluster; nil for a query.
    package let update: UInt64?
    /// The position of the update, or the last position that the query saw.
    package let position: UInt64
    /// The time at which the call began, in nanoseconds of the monotonic clock, which all namespaces share.
    package let began: UInt64
    /// The time at which the answer came, on the same clock.
    package let ended: UInt64

    package init(update: UInt64?, position: UInt64, began: UInt64, ended: UInt64) {
        self.update = update
        self.position = position
        self.began = began
        self.ended = ended
    }
}
