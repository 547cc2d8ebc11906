/// The catalogue's record of a group whose replicas may differ. `docs/internals/divergence.md` has the rules.
package struct AuditRecord: Codable, Sendable {
    /// An event in the catalogue's order.
    package enum Update: Codable, Sendable {
        /// The sender's hashes of some properties differ from the hashes of another member, which were once equal or not.
        case suspect(member: String, properties: [String], wasEqual: Bool)
        /// Some replicas, by incarnation, have computed other results or another state than the replicas of another build in a view.
        case outvoted(Set<UInt64>, properties: [String], view: UInt64)
        case ballot(AuditPoll.Ballot, poll: UInt64)
        /// The sender, whose replica was stopped in this view, has waited long enough for its refill.
        case refill(stoppedIn: UInt64)
        /// An operator chooses the replica to keep.
        case keep(member: String)
    }

    /// The open poll; nil if there is none.
    var poll: AuditPoll?
    private var pollsEver: UInt64 = 0
    /// The finding that takes effect with the next view.
    var finding: AuditPoll.Finding?
    /// The properties in which the replicas differ without a majority; nil unless the group waits for an operator's choice.
    var disputed: [String]?
    /// The members that get no replica for now, by incarnation, with the view in which their replicas were stopped.
    var stopped: [UInt64: UInt64] = [:]
    /// True from a change of the build until the first finding after that upgrade.
    var wasUpgraded = false

    /// Begins a poll, which replaces the open poll.
    mutating func beginPoll(about properties: [String], followsUpgrade: Bool) {
        pollsEver += 1
        poll = AuditPoll(number: pollsEver, properties: properties, followsUpgrade: followsUpgrade)
    }

    /// Begins the open poll again, because the group has other replicas now.
    mutating func repeatPoll() {
        if let poll { beginPoll(about: poll.properties, followsUpgrade: poll.followsUpgrade) }
    }
}
