import LockstepConsole

/// Checks that all members have received exactly the messages sent in a round.
struct RoundCheck {
    /// The names of the counts in error messages.
    struct Subjects {
        var messages = "received"
        var ring = "In the bare ring"
        var item = "messages"
    }

    private let members: [RoundFigures]
    private let names: [String]
    private let subjects: Subjects

    init(_ members: [RoundFigures], names: [String], _ subjects: Subjects) {
        self.members = members
        self.names = names
        self.subjects = subjects
    }

    /// Throws an error that names the first member whose figures differ.
    func check() throws {
        var sent = Tally()
        for member in members { sent.add(member.sent) }
        for (number, member) in members.enumerated() {
            try compare(member.received, sent, "The member \(names[number]) \(subjects.messages)", subjects.item)
            try compare(member.ring, members[0].ring, "\(subjects.ring) the member \(names[number]) had", "messages")
            guard member.state == members[0].state else { throw difference(number) }
        }
    }

    private func compare(_ has: Tally, _ expected: Tally, _ subject: String, _ item: String) throws {
        guard has != expected else { return }
        throw ProgramFailure(
            """
            \(subject) \(has.messages.grouped) \(item) with the sum \(has.sum.hexadecimal) in round \
            \(members[0].round), and not \(expected.messages.grouped) with the sum \(expected.sum.hexadecimal).
            """
        )
    }

    private func difference(_ number: Int) -> ProgramFailure {
        ProgramFailure(
            """
            After round \(members[0].round) the replica of the member \(names[number]) had the state \
            \(members[number].state.hexadecimal), and that of \(names[0]) \(members[0].state.hexadecimal).
            """
        )
    }
}
