import Lockstep

/// The record that a mirror's directory keeps beside the logs.
struct MirrorRecord: Codable, Sendable, Equatable {
    /// The number by which members and operators refer to this mirror.
    var id = randomNumber() >> 1
    /// The IDs of the former mirrors that an operator has declared lost.
    var replaced: Set<UInt64> = []
    /// The number of times that the directory has been opened.
    var session: UInt64 = 0
    /// The seeds of the last run, which a promotion uses too.
    var seeds: [NodeAddress] = []
    /// The addresses of the last known members, which stand in for seeds that are gone.
    var addresses: [NodeAddress] = []
    /// The number of promotions that the cluster has had, as far as its members have told the mirror.
    var promotions = 0
    /// True once all members of one view have accepted this mirror. Before that it grants no lease, and has no cut.
    var isAttached = false
    /// True once a member has said that another mirror has replaced this one.
    var isReplaced = false
    /// The fence of each member, by name.
    var policies: [String: Mirroring.Policy] = [:]
    /// The cut has all updates that were answered before this time of the primary cluster; nil before the first cut.
    var completeUntil: Int64?
    /// The logs that the members keep of groups that they do not run. ``completeUntil`` does not hold for those groups.
    var dormantLogs: Set<DormantLog>?
    /// The number by which a witness recognizes a repeat of this directory's promotion.
    var attempt: UInt64?
    /// True if the primary cluster has ended for good, and the cut has all its updates.
    var isDrained = false
}
