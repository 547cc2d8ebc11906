/// The credentials that operators have revoked, and the nodes that they have removed.
///
/// Each subject has the number of its changes, which is odd while the subject is denied. Two copies merge by the greater numbers, so data
/// directories can report in any order (the causal-length set of Yu and Rostad, PaPoC 2020).
package struct Denials: Sendable, Codable, Hashable {
    /// Credentials or a node, by name.
    package struct Subject: Sendable {
        fileprivate let text: String

        package static func credentials(_ name: String) -> Subject { Subject(text: "credentials \(name)") }
        package static func node(_ name: String) -> Subject { Subject(text: "node \(name)") }
    }

    /// The most subjects that a cluster remembers.
    package static let countMax = 10_000

    private var changes: [String: Int]

    package init() { changes = [:] }

    private init(_ changes: [String: Int]) { self.changes = changes }

    /// The number of all changes. It grows with each change and with each merge that brings news.
    package var version: Int { changes.values.reduce(0, +) }

    /// The denied subjects, in words.
    package var subjects: [String] { changes.filter { !$1.isMultiple(of: 2) }.keys.sorted() }

    /// The revoked credentials alone, which outlast a restore. The nodes of a restored cluster may have any names.
    package var revocations: Denials { Denials(changes.filter { $0.key.hasPrefix(Subject.credentials("").text) }) }

    package func denies(_ subject: Subject) -> Bool { !changes[subject.text, default: 0].isMultiple(of: 2) }

    package func hasRoom(for subject: Subject) -> Bool { changes.count < Self.countMax || changes[subject.text] != nil }

    package func includes(_ other: Denials) -> Bool { other.changes.allSatisfy { changes[$0, default: 0] >= $1 } }

    /// Returns the copy whose merge denies a subject, or ends its denial.
    package func change(_ subject: Subject, isDenied: Bool) -> Denials {
        Denials([subject.text: changes[subject.text, default: 0] + (denies(subject) == isDenied ? 0 : 1)])
    }

    package func merging(_ other: Denials) -> Denials { Denials(changes.merging(other.changes, uniquingKeysWith: max)) }

    /// Returns the changes that another copy lacks, in parts of a limited number of subjects.
    package func news(for other: Denials, inPartsOf count: Int) -> [Denials] {
        let news = Array(changes.filter { other.changes[$0, default: 0] < $1 })
        return stride(from: 0, to: news.count, by: count).map { start in
            Denials(Dictionary(uniqueKeysWithValues: news[start...].prefix(count).map { ($0.key, $0.value) }))
        }
    }
}
