import Lockstep

/// Two statements that one party has signed, and that contradict each other. It is `Codable`, so that it can be shown to others.
///
/// ```swift
/// if let liar = evidence.culprit(in: committee) { print("\(liar.name) has signed \(evidence.statements)") }
/// ```
@Wire
public struct Evidence: Sendable, Hashable, Codable {
    package let first: Signed
    package let second: Signed

    package init(_ first: Signed, _ second: Signed) {
        self.first = first
        self.second = second
    }

    /// The two statements.
    public var statements: [Statement] { [first.statement, second.statement] }

    /// Checks the evidence with the public keys alone, and returns the party that has lied. Returns nil if the evidence proves nothing.
    public func culprit(in committee: Committee) -> Committee.Party? {
        guard Validator(CommitteeParameters(committee)).proves(self) else { return nil }
        return committee.parties[first.party]
    }
}
