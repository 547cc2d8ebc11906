/// The term and the view in which a decision about replicas that differed took effect. Later snapshots are marked with it.
struct VerdictID: Sendable, Hashable, Codable, Comparable {
    let term: UInt64
    let view: UInt64

    static func < (one: VerdictID, other: VerdictID) -> Bool { (one.term, one.view) < (other.term, other.view) }
}
