/// The last decision about replicas of a durable group that differed. Every data directory records it, so that it outlives a restart.
struct AuditVerdict: Sendable, Hashable, Codable {
    let id: VerdictID
    /// The properties that differed.
    let properties: [String]
    /// The identities of the directories whose replicas were kept; empty while the group waits for an operator's choice.
    let kept: Set<UInt64>
}

extension Vote {
    /// The verdict that the last snapshot of every replica must be marked with; nil if any snapshot may be loaded.
    var requiredVerdict: VerdictID? { verdict?.kept.isEmpty == false ? verdict?.id : nil }

    /// Returns the later verdict of two votes. A verdict lapses if the group has gone on in a later term without knowing of it.
    func laterVerdict(with other: Vote) -> AuditVerdict? {
        let ownTerm = sets.last?.id.term ?? 0
        let otherTerm = other.sets.last?.id.term ?? 0
        guard ownTerm == otherTerm else { return ownTerm > otherTerm ? verdict : other.verdict }
        return [verdict, other.verdict].compactMap(\.self).max { $0.id < $1.id }
    }
}
