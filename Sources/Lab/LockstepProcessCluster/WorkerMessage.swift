/// A message from a member of a process cluster to its parent.
package enum WorkerMessage: MemberMessage {
    /// The member's callers begin, and record their progress in the memory of this descriptor.
    case begins(descriptor: UInt64)
    case view(ReportedView)
    /// The last update of a caller that the member's replica ran.
    case caller(UInt64, sequence: UInt64)
    /// The result of one of a caller's last updates on the member's replica.
    case result(CallerUpdate, UInt64)
    /// The member has done the effect of an update, which has this version.
    case effect(CallerUpdate, version: UInt64)
    /// A coordination client begins a call, at a time on the monotonic clock.
    case call(UInt64, CoordinationCall, time: UInt64)
    /// A coordination client receives an answer.
    case answer(UInt64, CoordinationAnswer, time: UInt64)
    /// The member's last message.
    case end(FinalState)

    package static let mark = "#lockstep-worker"

    package init?(_ kind: Substring, _ fields: inout MessageFields) {
        switch kind {
        case "begins": self = .begins(descriptor: fields.take("descriptor"))
        case "view": self = .view(ReportedView(&fields))
        case "caller": self = .caller(fields.take("caller"), sequence: fields.take("sequence"))
        case "result":
            let update = CallerUpdate(caller: fields.take("caller"), sequence: fields.take("sequence"))
            self = .result(update, fields.take("result"))
        case "effect":
            let update = CallerUpdate(caller: fields.take("caller"), sequence: fields.take("sequence"))
            self = .effect(update, version: fields.take("version"))
        case "call":
            let number = fields.take("number")
            guard let call = CoordinationCall(&fields) else { return nil }
            self = .call(number, call, time: fields.take("time"))
        case "answer":
            self = .answer(fields.take("number"), CoordinationAnswer(&fields), time: fields.take("time"))
        case "end": self = .end(FinalState(&fields))
        default: return nil
        }
    }

    package var content: (kind: String, fields: [(String, UInt64)]) {
        switch self {
        case .begins(let descriptor): ("begins", [("descriptor", descriptor)])
        case .view(let view): ("view", view.fields)
        case .caller(let caller, let sequence): ("caller", [("caller", caller), ("sequence", sequence)])
        case .result(let update, let result):
            ("result", [("caller", update.caller), ("sequence", update.sequence), ("result", result)])
        case .effect(let update, let version):
            ("effect", [("caller", update.caller), ("sequence", update.sequence), ("version", version)])
        case .call(let number, let call, let time):
            ("call", [("number", number)] + call.fields + [("time", time)])
        case .answer(let number, let answer, let time):
            ("answer", [("number", number)] + answer.fields + [("time", time)])
        case .end(let end): ("end", end.fields)
        }
    }
}

/// A view, with the reporting member's rank and incarnation in it.
package struct ReportedView: Equatable {
    package var number: UInt64 = 0
    package var rank: UInt64 = 0
    package var members: UInt64 = 0
    package var incarnation: UInt64 = 0
}

/// One of a caller's updates.
package struct CallerUpdate: Hashable {
    package var caller: UInt64
    package var sequence: UInt64
}

/// The final state of a member's replica.
package struct FinalState: Equatable {
    package var hash: UInt64 = 0
    package var repeated: UInt64 = 0
    package var skipped: UInt64 = 0
}

extension ReportedView {
    fileprivate init(_ fields: inout MessageFields) {
        number = fields.take("number")
        rank = fields.take("rank")
        members = fields.take("members")
        incarnation = fields.take("incarnation")
    }

    fileprivate var fields: [(String, UInt64)] {
        [("number", number), ("rank", rank), ("members", members), ("incarnation", incarnation)]
    }
}

extension FinalState {
    fileprivate init(_ fields: inout MessageFields) {
        hash = fields.take("hash")
        repeated = fields.take("repeated")
        skipped = fields.take("skipped")
    }

    fileprivate var fields: [(String, UInt64)] {
        [("hash", hash), ("repeated", repeated), ("skipped", skipped)]
    }
}

extension CoordinationCall {
    /// Nil if there is no such part or action.
    fileprivate init?(_ fields: inout MessageFields) {
        guard let part = Part(rawValue: fields.take("part")), let action = Action(rawValue: fields.take("action"))
        else {
            return nil
        }
        self.init(
            part: part, action: action, name: fields.take("name"), argument: fields.take("argument"),
            value: fields.take("value"), version: fields.take("version"))
    }

    fileprivate var fields: [(String, UInt64)] {
        [
            ("part", part.rawValue), ("action", action.rawValue), ("name", name), ("argument", argument),
            ("value", value),
            ("version", version),
        ]
    }
}

extension CoordinationAnswer {
    fileprivate init(_ fields: inout MessageFields) {
        self.init(output: fields.take("output"), version: fields.take("version"))
    }

    fileprivate var fields: [(String, UInt64)] { [("output", output), ("version", version)] }
}
