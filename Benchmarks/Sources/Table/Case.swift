/// One row of the table: the number of members, the senders and the message size.
struct Case: Hashable {
    enum Senders: String, CaseIterable {
        case one, all
    }

    let members: Int
    let senders: Senders
    let size: Int

    /// The name that `--only` matches.
    var name: String { "\(members)/\(senders)/\(size)" }

    /// Message sizes: one word, a usual update, and larger ones up to a good part of a ring.
    static let sizes = [8, 100, 1024, 10240, 65536, 262_144]

    static let all = cases(members: 2...4, sizes: sizes)

    /// For CI: a small, a middling and a large message.
    static let few = cases(members: 3...3, sizes: [8, 10240, 262_144])

    private static func cases(members: ClosedRange<Int>, sizes: [Int]) -> [Case] {
        members.flatMap { members in
            Senders.allCases.flatMap { senders in
                sizes.map { Case(members: members, senders: senders, size: $0) }
            }
        }
    }
}
