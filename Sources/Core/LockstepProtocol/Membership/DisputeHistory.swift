/// The pairs of members that have lately not heard each other. A member with a bad link is in many pairs, and its peers in one.
struct DisputeHistory {
    /// The time of the last dispute of each pair of incarnations.
    private var disputes: [Set<UInt64>: Int64] = [:]

    /// Notes that one of two incarnations suspects the other.
    mutating func note(_ one: UInt64, _ other: UInt64, at time: Int64) { disputes[[one, other]] = time }

    /// Forgets the disputes before a time, and those with a node that is not in a view.
    mutating func keep(since time: Int64, in view: MembershipView) {
        guard !disputes.isEmpty else { return }
        let members = Set(view.members.map(\.incarnation))
        disputes = disputes.filter { pair, last in last >= time && pair.isSubset(of: members) }
    }

    /// Returns the number of distinct members with which an incarnation has had a dispute.
    func opponentCount(of member: UInt64) -> Int { disputes.keys.count { $0.contains(member) } }
}
