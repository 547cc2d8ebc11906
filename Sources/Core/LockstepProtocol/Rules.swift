/// The rules of multicast, membership and durability that a simulation can turn off, to see that its checkers notice.
package struct Rules: OptionSet, Sendable {
    package let rawValue: Int

    package init(rawValue: Int) { self.rawValue = rawValue }

    /// Deliver in the order of positions.
    package static let order = Rules(rawValue: 1 << 0)
    /// Fill rounds that other senders use with nulls.
    package static let null = Rules(rawValue: 1 << 1)
    /// Deliver only messages that all members hold.
    package static let stability = Rules(rawValue: 1 << 2)
    /// Use ring bytes again only when all members have released them.
    package static let ringReuse = Rules(rawValue: 1 << 3)
    /// Push data before the counter that covers it.
    package static let pushOrder = Rules(rawValue: 1 << 4)
    /// Give rounds in the order of commits, whatever the order of claims.
    package static let claimOrder = Rules(rawValue: 1 << 5)
    /// Take no word of another view.
    package static let viewTag = Rules(rawValue: 1 << 6)
    /// Wake sleeping peers when this node is the last to receive.
    package static let wake = Rules(rawValue: 1 << 7)
    /// Mark the end of the records in this node's ring before screening them.
    package static let endMarker = Rules(rawValue: 1 << 40)

    /// Count a peer as heard only while it echoes this node's heartbeats.
    package static let hearing = Rules(rawValue: 1 << 8)
    /// Decide nothing without more than half of a view.
    package static let majority = Rules(rawValue: 1 << 9)
    /// Receive nothing in a wedged view.
    package static let wedge = Rules(rawValue: 1 << 10)
    /// Accept no ballot below the one that was promised.
    package static let promise = Rules(rawValue: 1 << 11)
    /// Propose again the proposal accepted in the highest ballot.
    package static let adopt = Rules(rawValue: 1 << 12)
    /// Trim a group at the least position that its survivors had received at the wedge.
    package static let trim = Rules(rawValue: 1 << 13)
    /// Decide only on a proposal that a majority accepted in the same ballot.
    package static let sameBallot = Rules(rawValue: 1 << 14)
    /// Drop the messages beyond the trim when a view ends.
    package static let drop = Rules(rawValue: 1 << 15)
    /// Keep a view's decision readable through the next.
    package static let slots = Rules(rawValue: 1 << 16)
    /// Bring newcomers up to date before they take part.
    package static let transfer = Rules(rawValue: 1 << 17)
    /// Without a majority, deliver and acknowledge nothing.
    package static let stop = Rules(rawValue: 1 << 18)
    /// Never reduce the majority that was heard to a minority: survivors are more than half of a view.
    package static let quorum = Rules(rawValue: 1 << 19)
    /// End a view whose channels have broken, because pushed data may be lost.
    package static let channel = Rules(rawValue: 1 << 20)

    /// Leave no member out before the grants to it have expired.
    package static let grant = Rules(rawValue: 1 << 21)
    /// Answer a query only when all updates that it must see are here, and it is certain that no member has gone on.
    package static let query = Rules(rawValue: 1 << 22)

    /// Begin no view without a member that has the state, as long as one may live.
    package static let holder = Rules(rawValue: 1 << 23)

    /// Count only voters toward a majority.
    package static let votes = Rules(rawValue: 1 << 24)
    /// Publish an acceptance ahead of a higher promise.
    package static let ahead = Rules(rawValue: 1 << 25)

    /// Wait for a silent member that alone has the state of a group.
    package static let state = Rules(rawValue: 1 << 26)
    /// Run nothing from memory that a later view uses.
    package static let place = Rules(rawValue: 1 << 27)

    /// Decide nothing against the promise of a member that is dead.
    package static let deadPromise = Rules(rawValue: 1 << 28)
    /// Propose again a proposal that a dead member accepted.
    package static let deadValue = Rules(rawValue: 1 << 29)
    /// Keep the accepted proposal readable while another is written.
    package static let halfWritten = Rules(rawValue: 1 << 30)

    /// Run a message on one member before the others.
    package static let canary = Rules(rawValue: 1 << 31)
    /// Show a result when no decision can leave its message out.
    package static let clear = Rules(rawValue: 1 << 32)
    /// Run a message on an announcing canary when all members have echoed the announcement.
    package static let announce = Rules(rawValue: 1 << 33)
    /// Follow an announcing canary as far as all members have echoed that it has survived.
    package static let echo = Rules(rawValue: 1 << 34)
    /// Among different builds, receive only updates whose arguments can be decoded.
    package static let screen = Rules(rawValue: 1 << 35)

    /// Run an entry of a durable group when every holder has it on disk.
    package static let writeAhead = Rules(rawValue: 1 << 36)
    /// Tell other members of a vote or an entry when it is on disk.
    package static let persistedBeforePublished = Rules(rawValue: 1 << 37)
    /// Treat a damaged log as damaged, not as short.
    package static let tornOrDamaged = Rules(rawValue: 1 << 38)
    /// Drop the entries of a term that lie behind the point at which a recovery has ended it.
    package static let voidBeyondTrim = Rules(rawValue: 1 << 39)
    /// Keep the holders of a durable group a majority of its voters.
    package static let floor = Rules(rawValue: 1 << 50)
    /// Under a thin holder set, run an entry when every holder has marked it.
    package static let mark = Rules(rawValue: 1 << 51)
    /// Never cut a marked entry.
    package static let keepMarked = Rules(rawValue: 1 << 52)
    /// Begin a new or a restored history only with a majority of the configured directories.
    package static let directories = Rules(rawValue: 1 << 53)
    /// Log the view in which a durable group has begun, also on a replica that had wedged that view before.
    package static let missedView = Rules(rawValue: 1 << 62)

    package static let durability: Rules = [
        .writeAhead, .persistedBeforePublished, .tornOrDamaged, .voidBeyondTrim, .floor, .mark, .keepMarked,
        .directories, .missedView,
    ]
    package static let multicast: Rules = [
        .order, .null, .stability, .ringReuse, .pushOrder, .claimOrder, .viewTag, .wake, .endMarker,
    ]
    package static let membership: Rules = [
        .hearing, .majority, .wedge, .promise, .adopt, .trim, .sameBallot, .drop, .slots, .transfer, .stop,
        .quorum, .channel, .grant, .query, .holder, .votes, .ahead,
        .deadPromise, .deadValue, .halfWritten, .state, .place, .canary, .clear, .announce, .echo, .screen,
    ]

    /// Found a cluster only after two periods without a call of another.
    package static let listen = Rules(rawValue: 1 << 44)
    /// Leave a view without a majority when a majority of the voters could found a new cluster.
    package static let giveWay = Rules(rawValue: 1 << 45)
    /// Count every majority over the cluster's voters, and not over the members of the last view.
    package static let voters = Rules(rawValue: 1 << 46)
    /// Confirm the holds of members during a view change.
    package static let confirm = Rules(rawValue: 1 << 47)
    /// Establish other voters only after a majority has recorded them.
    package static let record = Rules(rawValue: 1 << 48)
    /// Give the state of a group in memory to the next cluster.
    package static let survivor = Rules(rawValue: 1 << 49)
    /// Grant no hold of a new history before the holds of earlier clusters have ended.
    package static let waitOut = Rules(rawValue: 1 << 54)

    package static let founding: Rules = [.listen, .giveWay]
    package static let oneQuorum: Rules = [.voters, .confirm, .record, .survivor, .waitOut]

    /// When members disagree on which of them is silent, wait, and let the member with the best links choose the survivors.
    package static let arbiter = Rules(rawValue: 1 << 56)
    /// Leave out a member of which a majority complains.
    package static let demotion = Rules(rawValue: 1 << 57)
    /// Demote no member that a quorum or a group needs.
    package static let demotionGuard = Rules(rawValue: 1 << 58)
    /// Keep a demoted node out for a growing time.
    package static let quarantine = Rules(rawValue: 1 << 59)
    /// Admit a node only if its disk and its links are about as fast as those of the members.
    package static let probation = Rules(rawValue: 1 << 60)
    /// Admit any node at once if a group lacks members.
    package static let pardon = Rules(rawValue: 1 << 61)

    package static let slowMembers: Rules = [.arbiter, .demotion, .demotionGuard, .quarantine, .probation, .pardon]

    package static let all = multicast.union(membership).union(durability).union(founding).union(oneQuorum)
        .union(slowMembers)

    /// Each rule by the name that the command line uses.
    package static let named: [(name: String, rule: Rules)] = [
        ("order", .order), ("null", .null), ("stability", .stability), ("ring-reuse", .ringReuse),
        ("push-order", .pushOrder), ("claim-order", .claimOrder), ("view-tag", .viewTag), ("wake", .wake),
        ("end-marker", .endMarker), ("listen", .listen), ("give-way", .giveWay), ("voters", .voters),
        ("confirm", .confirm), ("record", .record), ("survivor", .survivor), ("wait-out", .waitOut),
        ("hearing", .hearing), ("majority", .majority), ("wedge", .wedge), ("promise", .promise), ("adopt", .adopt),
        ("trim", .trim), ("same-ballot", .sameBallot), ("drop", .drop), ("slots", .slots),
        ("transfer", .transfer), ("stop", .stop), ("quorum", .quorum), ("channel", .channel),
        ("grant", .grant), ("query", .query), ("holder", .holder), ("votes", .votes),
        ("ahead", .ahead), ("dead-promise", .deadPromise), ("dead-value", .deadValue), ("half-written", .halfWritten),
        ("state", .state), ("place", .place), ("canary", .canary), ("clear", .clear), ("announce", .announce),
        ("echo", .echo), ("screen", .screen), ("write-ahead", .writeAhead),
        ("persisted-before-published", .persistedBeforePublished), ("torn-or-damaged", .tornOrDamaged),
        ("void-beyond-trim", .voidBeyondTrim), ("floor", .floor), ("mark", .mark), ("keep-marked", .keepMarked),
        ("directories", .directories), ("arbiter", .arbiter), ("demotion", .demotion), ("guard", .demotionGuard),
        ("quarantine", .quarantine), ("probation", .probation), ("pardon", .pardon), ("missed-view", .missedView),
    ]
}
