import LockstepLog
import LockstepProtocol

/// The data directory with which a member hosts a durable group.
struct DataDirectory: Codable, Sendable {
    let identity: UInt64
    let path: String
    let origin: UInt64
    /// The last term that the directory has promised, or has entries of.
    let term: UInt64
    /// The number of nodes with which the member expects its cluster to begin.
    let expected: Int
    /// True if the member lets the group shrink below a majority of its voters.
    let shrinks: Bool
    /// The member's `failureTimeout` in nanoseconds, which bounds its leases.
    let leaseTime: Int64
    let lastSet: HolderSet?
    /// The end of the log; nil if the member's build must not load that log.
    var loadableEnd: LogPosition?
    /// See ``GroupLog/raisesLevel``.
    var raisesLevel = false
    /// True if another release has hosted the group in this directory, and no verdict has followed that upgrade.
    var wasUpgraded = false
}

/// A member's answer in a recovery, given after it has promised the new term.
package struct LogOffer: Codable, Sendable {
    let vote: Vote
    let end: LogPosition
    let isDamaged: Bool
    let acceptsLoss: Bool
    var skips = LogSkips()
    var obstacle: LoadObstacle?
    /// See ``StoredGroup/betterBackups``.
    var betterBackups: [String]?
    /// See ``StoredGroup/snapshotVerdict``.
    var snapshotVerdict: VerdictID?
    /// The level of the member's release.
    var level = 1
    /// True if the replica's comparison with another build was pending.
    var isPending = false
    /// The time at which the member sent the offer.
    var time: Timestamp?
}

extension DataDirectory {
    init(_ log: GroupLog, shrinks: Bool) {
        let history = log.reader.history
        let vote = history.stored.vote
        let configuration = log.node.configuration
        let rules = log.node.rules
        self.init(
            identity: log.node.identity, path: log.node.store.disk.path, origin: vote.origin,
            term: max(vote.term, history.end.term),
            expected: rules.contains(.directories) ? configuration.expecting : 1,
            shrinks: shrinks || !rules.contains(.floor), leaseTime: configuration.failureTimeout.nanoseconds,
            lastSet: vote.sets.last,
            loadableEnd: log.mayLoad(history) ? history.end : nil, raisesLevel: log.raisesLevel,
            wasUpgraded: log.isNewRelease || history.stored.wasUpgraded)
    }
}

/// The catalogue's record of a durable group: its recovery, and the changes of its holders. `docs/internals/recovery.md` has the rules.
package struct DurableEntry: Codable, Sendable {
    package enum Stage: Codable {
        /// No replica has the state. The hosts promise a new term, and offer their logs.
        case recovering
        /// The hosts with the best log give it to the other replicas, or too few replicas have it for a holder set.
        case catchingUp
        /// The hosts record a new holder set.
        case voting
        case established
    }

    /// An event in the catalogue's order.
    package enum Update: Codable, Sendable {
        case offer(LogOffer, term: UInt64)
        /// A directory has recorded a holder set. A holder's directory also has all entries before the set.
        case voted(HolderSet.ID, directory: UInt64)
        /// An operator lets the group go on without the holders that it waits for.
        case acceptLoss
    }

    /// A node that hosts the group, or did while it was a voter.
    struct Host: Codable {
        let incarnation: UInt64
        let host: HostIdentity
        let directory: DataDirectory
    }

    package private(set) var stage = Stage.recovering
    /// The vote that every host has to record.
    package private(set) var vote = Vote()
    /// The entries that every replica passes over in this term.
    private(set) var skipped: Set<LogEntryID> = []
    /// The hosts, by the identities of their directories.
    private(set) var hosts: [UInt64: Host] = [:]
    /// The offers of the present members, and the votes for the last holder set, by directory.
    private var offers: [UInt64: LogOffer] = [:]
    private var voted: Set<UInt64> = []
    private(set) var acceptsLoss = false
    /// The names of the voters that an operator has drained or removed. The next holder set leaves them out.
    private(set) var retired: Set<String> = []
    /// The names of the replicas that have the state or may get it, by incarnation.
    private var replicas: [UInt64: String] = [:]
    /// The number of directories that must record the first holder set of a new or a restored history; 0 after that.
    private var firstVotes = 0
    /// True if the next view begins a new history.
    private(set) var needsNewHistory = false
    /// The members that will not host the group, because their release lacks it or their directory was refused.
    private var excused: Set<UInt64> = []
    /// The origins of the refused directories that have another history, by their identities; nil if there are none.
    private var rivals: [UInt64: UInt64]?
    /// The members whose history has given way to another; nil if there are none.
    private var outvoted: Set<UInt64>?
    /// A member that has hosted the group with a history, even if it is gone.
    private var memberWithHistory: String?
    /// The number of members that may host the group, and the number of witnesses.
    private var directoryCount = 0
    private var witnessCount = 0

    // MARK: - Hosts

    /// Returns the reason why a directory cannot take part, with the next step; nil if it can.
    func objection(to directory: DataDirectory) -> String? {
        let origin = ([vote.origin] + hosts.values.map(\.directory.origin)).max()
        if directory.origin != 0, origin != 0, directory.origin != origin {
            return """
                "\(directory.path)" holds another history of the group than \(memberWithHistory ?? "the other members"). Nothing was changed. \
                Compare the directories with `lockstep log describe`, end all nodes, and start those with the history that you want
                """
        }
        // Members that an operator has forgotten may have gone on in the same term.
        if stage != .recovering, let last = directory.lastSet, let first = vote.sets.first, last.id.term == vote.term,
            last.id > first.id,
            !vote.sets.contains(where: { $0.holders == last.holders })
        {
            return """
                "\(directory.path)" has gone on without the present members. Nothing was changed. End all nodes, move the directories \
                of the present members away, and start all again
                """
        }
        return nil
    }

    /// Adds a host. The clock only keeps a failed recovery from outbidding a later one.
    mutating func add(
        _ directory: DataDirectory, of member: ClusterView.Member, in view: ClusterView, at time: Timestamp?
    ) {
        count(view.members)
        retired.remove(member.name)
        if directory.origin != 0 { memberWithHistory = member.name }
        hosts[directory.identity] = Host(
            incarnation: member.incarnation, host: member.traits.host, directory: directory)
        if stage == .recovering, directory.term >= vote.term { recover(after: directory.term, at: time) }
    }

    /// Forgets the offers of members that are gone, and the hosts that no holder set names.
    mutating func keep(only view: ClusterView) {
        count(view.members)
        let members = Set(view.members.map(\.incarnation))
        excused.formIntersection(members)
        outvoted?.formIntersection(members)
        offers = offers.filter { hosts[$0.key].map { members.contains($0.incarnation) } == true }
        hosts = hosts.filter { identity, host in
            members.contains(host.incarnation) || vote.sets.contains { $0.voters[identity] != nil }
        }
    }

    private mutating func count(_ all: [ClusterView.Member]) {
        directoryCount = all.count(where: \.role.hosts)
        witnessCount = all.count { !$0.role.hosts }
    }

    /// The number of nodes with which the hosts expect their cluster to begin.
    var expected: Int { hosts.values.map(\.directory.expected).max() ?? 0 }

    /// A majority of the configured data directories. A witness has none, so it could not tell a later cluster of the group.
    private var majorityOfDirectories: Int { max(expected - witnessCount, 0) / 2 + 1 }

    /// Notes that an operator has drained or removed a node.
    mutating func retire(_ name: String) { retired.insert(name) }

    /// Notes a directory that was refused during a recovery. The first member to host a group must not decide between two histories.
    ///
    /// - Returns: The entry that replaces this one, if the directories of that history are now a majority of its voters, and the
    ///   hosts cannot recover their own history. No directory is changed by that.
    mutating func noteRival(_ directory: DataDirectory) -> DurableEntry? {
        var rivals = rivals ?? [:]
        rivals[directory.identity] = directory.origin
        self.rivals = rivals
        let hasMajority = { (set: HolderSet?, identities: Set<UInt64>) in
            set.map { $0.voters.count(among: identities) >= $0.majority } ?? false
        }
        guard hasMajority(directory.lastSet, Set(rivals.filter { $1 == directory.origin }.keys)),
            !hosts.values.contains(where: { hasMajority($0.directory.lastSet, Set(hosts.keys)) })
        else { return nil }
        var next = DurableEntry()
        let former = Set(hosts.values.map(\.incarnation))
        next.outvoted = former
        next.excused = former.union(excused)
        return next
    }

    /// Returns true if a member had hosted the group with a history that has given way to another.
    func isOutvoted(_ node: UInt64) -> Bool { outvoted?.contains(node) == true && directory(of: node) == nil }

    /// Notes that some members will not host the group.
    mutating func excuse(_ nodes: Set<UInt64>) { excused.formUnion(nodes) }

    /// Returns true if a recovery need not wait for a member that does not host the group. A creation does wait, because it
    /// counts the members instead of their offers.
    func isExcused(_ member: ClusterView.Member) -> Bool {
        excused.contains(member.incarnation) && !offeredVote.sets.isEmpty
    }

    /// Notes that a replica cannot take the state.
    mutating func noteRefused(_ node: UInt64) { replicas[node] = nil }

    func directory(of node: UInt64) -> UInt64? { hosts.first { $1.incarnation == node }?.key }

    /// Returns true if a member is in the last holder set, and that set is of this term.
    func isHolder(_ node: UInt64) -> Bool {
        (stage == .voting || stage == .established)
            && directory(of: node).flatMap { vote.sets.last?.holders[$0] } != nil
    }

    mutating func note(_ update: Update, of node: UInt64) {
        switch update {
        case .offer(let offer, let term):
            if stage == .recovering, term == vote.term, let directory = directory(of: node) {
                offers[directory] = offer
            }
        case .voted(let set, let directory):
            if stage == .voting, set == vote.sets.last?.id { voted.insert(directory) }
        case .acceptLoss:
            acceptsLoss = stage != .established
            // The missing holders may have gone on, so a new history begins. That takes another view.
            if stage == .catchingUp || stage == .voting {
                stage = .catchingUp
                needsNewHistory = true
            }
        }
        guard stage == .voting, let last = vote.sets.last, awaitedVoters.isEmpty, lackingFirstVotes == 0 else { return }
        stage = .established
        vote.sets = [last]
        acceptsLoss = false
        firstVotes = 0
        retired.formIntersection(last.voters.values)
    }

    // MARK: - Recovery

    /// Asks all hosts for their logs, in a term above another.
    mutating func recover(after term: UInt64, at time: Timestamp?) {
        stage = .recovering
        offers = [:]
        vote.term = max(term + 1, UInt64(clamping: time?.nanoseconds ?? 0))
    }

    /// The latest term of the group and of the promises that its hosts have brought. If a promise is later, the group recovers
    /// again: raising the term without offers would make these logs the best, though that recovery may have answered updates.
    var latestTerm: UInt64 { hosts.values.reduce(vote.term) { max($0, $1.directory.term) } }

    /// Returns true if a member's directory has promised a later term than the group's.
    func isOutbid(by node: UInt64) -> Bool {
        hosts.values.contains { $0.incarnation == node && $0.directory.term > vote.term }
    }

    func hasOffered(_ node: UInt64) -> Bool { directory(of: node).flatMap { offers[$0] } != nil }

    /// Returns true if other hosts have recorded the present vote, and the group waits for this one.
    func waits(for node: UInt64) -> Bool {
        guard stage != .recovering else { return !offers.isEmpty && !hasOffered(node) }
        return !voted.isEmpty && directory(of: node).flatMap { awaitedVoters[$0] } != nil
    }

    /// The newest vote among the offers.
    private var offeredVote: Vote { offers.sorted { $0.key < $1.key }.reduce(into: vote) { $0.merge($1.value.vote) } }

    /// The voters without whose offers a recovery could lose an entry that has run.
    var awaitedLogs: [String] {
        guard !acceptsLoss, !offers.values.contains(where: \.acceptsLoss) else { return [] }
        let offered = offeredVote
        if offered.origin == 0, let memberWithHistory {
            return hosts.values.contains { $0.directory.origin != 0 } ? [] : [memberWithHistory]
        }
        // Empty or restored directories that are left alone must not begin a second history.
        guard !offered.sets.isEmpty else {
            // A former replica's log is restored too, and must not stand in for a holder's.
            let hasHolder = offers.values.contains { $0.vote.origin != 0 && $0.betterBackups == nil }
            let holders = hasHolder ? [] : Set(offers.values.flatMap { $0.betterBackups ?? [] }).sorted()
            return holders.isEmpty ? Self.describe(lacking: majorityOfDirectories - directoryCount) : holders
        }
        return Self.awaitedLogs(of: offered.sets, beside: offers)
    }

    /// Returns the voters of some holder sets whose logs a recovery needs beside some offers.
    private static func awaitedLogs(of sets: [HolderSet], beside offers: [UInt64: LogOffer]) -> [String] {
        let present = Set(offers.keys)
        let intact = Set(offers.filter { !$1.isDamaged }.keys)
        let awaited = sets.flatMap { set in
            // Damage to the last batch of a log looks like a torn write. So one log is trusted only if no other can come, or
            // if the set is thin: then a later batch has marked each entry that has run.
            let needed = set.isThin || set.holders.count(among: present) == set.holders.count ? 1 : 2
            let holders =
                set.holders.count(among: intact) < needed ? set.holders.filter { !intact.contains($0.key) } : [:]
            let voters =
                set.voters.count(among: present) < set.majority ? set.voters.filter { !present.contains($0.key) } : [:]
            return Array(holders) + voters
        }
        return Set(awaited.map { present.contains($0) ? "\($1) (damaged)" : $1 }).sorted()
    }

    /// Returns true if a member that cannot load its log gets the state from others: the group runs, the hosts can recover it without that
    /// member, or a host can load a log that reaches as far.
    ///
    /// - Parameter mayRaiseLevel: False if the member must still be able to go back to the previous release.
    package func hasState(upTo end: LogPosition, mayRaiseLevel: Bool) -> Bool {
        guard stage == .recovering, choice(sparingAllBut: offers) == nil else { return true }
        return hosts.values.map(\.directory).contains { directory in
            directory.loadableEnd.map { $0 >= end } == true && (mayRaiseLevel || !directory.raisesLevel)
        }
    }

    /// The reason why no member can load the longest log of a recovery, as readable text; nil if one can.
    var loadProblem: String? { stage == .recovering ? logChoice.problem : nil }

    /// Chooses among the offers. A log that not every host could use counts as absent, if the recovery can do without it.
    private var logChoice: LogChoice {
        let loadable = offers.filter { $1.obstacle != .otherRelease && $1.obstacle != .uncompared }
        let lowestLevel = offers.values.map(\.level).min()
        let readable = loadable.filter { $1.level == lowestLevel }
        if let choice = choice(sparingAllBut: readable) ?? choice(sparingAllBut: loadable) { return choice }
        // An uncompared log that no holder set names has no entry that the group needs, even if it is the longest.
        let sets = offeredVote.sets
        let needed = offers.filter { directory, offer in
            offer.obstacle != .uncompared || sets.contains { $0.holders[directory] != nil }
        }
        return LogChoice(among: needed.isEmpty ? offers : needed)
    }

    /// Returns the choice among some offers; nil unless they would recover the group without any other directory.
    private func choice(sparingAllBut offers: [UInt64: LogOffer]) -> LogChoice? {
        let vote = offeredVote
        guard !vote.sets.isEmpty, Self.awaitedLogs(of: vote.sets, beside: offers).isEmpty else { return nil }
        let choice = LogChoice(among: offers)
        return Self.directories(keptBy: vote.verdict, among: choice.loadable).isEmpty ? nil : choice
    }

    private static func describe(lacking count: Int) -> [String] {
        count > 0 ? ["\(count) more of the expected nodes"] : []
    }

    /// Ends the recovery.
    ///
    /// - Returns: The members with the best log, none if the group is new; and those that were holders.
    mutating func chooseLog() -> (best: Set<UInt64>, former: Set<UInt64>) {
        defer { offers = [:] }
        stage = .catchingUp
        vote = offeredVote
        acceptsLoss = acceptsLoss || offers.values.contains(where: \.acceptsLoss)
        if vote.origin == 0 { vote.origin = vote.term }
        if vote.sets.isEmpty { firstVotes = majorityOfDirectories }
        let end = offers.values.map(\.end).max()
        // The log of a new or restored group has no entry from the term of any holder set.
        let lastLoggedTerm = end?.term ?? 0
        let firstHolderTerm = vote.sets.first?.id.term ?? .max
        needsNewHistory = acceptsLoss || lastLoggedTerm < firstHolderTerm
        let choice = logChoice
        skipped = choice.skipped
        let best = LogChoice.sources(among: chooseByVerdict(among: choice.loadable), of: offers)
        let former = offers.keys.filter { vote.sets.last?.holders[$0] != nil }
        return (Set(best.compactMap { hosts[$0]?.incarnation }), Set(former.compactMap { hosts[$0]?.incarnation }))
    }

    /// Returns the directories with the longest log that may load their own snapshots after replicas have differed.
    private static func directories(keptBy verdict: AuditVerdict?, among longest: [UInt64: LogOffer]) -> Set<UInt64> {
        guard let verdict, !verdict.kept.isEmpty else { return Set(longest.keys) }
        let marked = longest.filter { $1.snapshotVerdict == verdict.id }
        return marked.isEmpty ? verdict.kept.intersection(longest.keys) : Set(marked.keys)
    }

    /// Returns the directories that load their own snapshots. If each of them may be wrong, an operator has to choose.
    private mutating func chooseByVerdict(among longest: [UInt64: LogOffer]) -> Set<UInt64> {
        let kept = Self.directories(keptBy: vote.verdict, among: longest)
        guard kept.isEmpty, let verdict = vote.verdict, !verdict.kept.isEmpty else { return kept }
        vote.verdict = AuditVerdict(id: .init(term: vote.term, view: 0), properties: verdict.properties, kept: [])
        return Set(longest.keys)
    }

    /// The properties in which the replicas differ without a majority; nil if the last verdict has kept some replicas.
    var disputed: [String]? { vote.verdict?.kept.isEmpty == true ? vote.verdict?.properties : nil }

    /// Lets all hosts record a decision about replicas that differ.
    mutating func noteVerdict(about properties: [String], keeping nodes: Set<UInt64>, in view: ClusterView) {
        let id = VerdictID(term: vote.term, view: view.number)
        vote.verdict = AuditVerdict(id: id, properties: properties, kept: Set(nodes.compactMap(directory)))
    }

    /// Returns true, once, if the group is created or restored, or goes on with accepted loss.
    mutating func takeNewHistory() -> Bool { exchange(&needsNewHistory, with: false) }

    // MARK: - Holders

    /// Returns true if a view with this holder set would change the stage. `next` is nil if too few replicas have the state.
    func wants(_ next: HolderSet?, isRestoring: Bool) -> Bool {
        guard let next else { return stage != .catchingUp }
        return stage == .catchingUp ? !isRestoring : vote.sets.last?.isLike(next) != true
    }

    /// Returns true if a directory has entries that no recovery can need: it is no holder, and all voters are holders that have these entries.
    func canSpare(log end: LogPosition, of directory: UInt64) -> Bool {
        guard end.index > 0, stage == .established, let set = vote.sets.last,
            set.votingHolderCount == set.voters.count, set.holders[directory] == nil
        else { return false }
        // The logs of one term are prefixes of each other. A log of an earlier term may have entries that an accepted loss has given up.
        let known = hosts[directory]?.directory.lastSet
        let wasReplacedInItsTerm =
            known?.id.term == end.term && known?.voters[directory] == nil && known?.holders[directory] == nil
        return end.term == vote.term || wasReplacedInItsTerm
    }

    /// Returns true if a member's vote may still be needed, and the present members can establish the next holder set.
    func needsVote(of node: UInt64, in view: ClusterView) -> Bool {
        guard let own = directory(of: node), vote.sets.contains(where: { $0.holders[own] != nil }) else { return false }
        return stage == .established
            || view.members.contains { directory(of: $0.incarnation).flatMap { awaitedVoters[$0] } != nil }
    }

    /// Proposes a holder set if the group wants it: when a view begins, or while the group has been suspended for all of its view.
    ///
    /// - Parameter replicas: The members that have the state or may get it.
    mutating func enter(with next: HolderSet?, among replicas: [ClusterView.Member], isRestoring: Bool, at level: Int) {
        vote.level = level
        self.replicas = replicas.reduce(into: [:]) { $0[$1.incarnation] = $1.name }
        guard wants(next, isRestoring: isRestoring) else { return }
        guard let next else { return stage = .catchingUp }
        // An earlier set counts by its holders and voters alone, so repeated failures do not lengthen the list.
        var seen: Set<[[UInt64: String]]> = []
        let earlier = vote.sets.filter { seen.insert([$0.holders, $0.voters]).inserted }
        stage = .voting
        vote.sets = earlier + [next]
        voted = []
    }

    /// The directories whose votes may establish the last holder set. It needs all its own holders, and so many voters of each
    /// earlier set that the rest are no majority of that set.
    var awaitedVoters: [UInt64: String] {
        guard stage == .voting, let last = vote.sets.last else { return [:] }
        let certain = voted.union(last.holders.keys)
        let outvoted = vote.sets.filter {
            !acceptsLoss && $0.voters.count - $0.voters.count(among: certain) >= $0.majority
        }
        return outvoted.reduce(last.holders) { $0.merging($1.voters) { first, _ in first } }.filter {
            !voted.contains($0.key)
        }
    }

    /// True if no host has brought a history, and the first holder set is not established yet.
    var isBeingCreated: Bool { memberWithHistory == nil && (vote.sets.isEmpty || firstVotes > 0) }

    /// The number of further directories that must record the first holder set, so that every later majority knows of it.
    private var lackingFirstVotes: Int { acceptsLoss ? 0 : max(0, firstVotes - voted.count) }

    /// The voters without a replica, if the replicas are too few to be a majority of the voters.
    private var absentVoters: [String] {
        guard let last = vote.sets.last, replicas.count < last.majority, !acceptsLoss else { return [] }
        return Set(last.voters.values).subtracting(replicas.values).subtracting(retired).sorted()
    }

    /// The names of the voters that the group waits for.
    var awaited: [String] {
        switch stage {
        case .recovering: awaitedLogs
        case .catchingUp: absentVoters
        case .voting: awaitedVoters.isEmpty ? Self.describe(lacking: lackingFirstVotes) : awaitedVoters.values.sorted()
        case .established: []
        }
    }

    /// The reason why calls wait, as readable text; nil if they do not.
    var suspension: String? {
        let awaited = awaited
        guard !awaited.isEmpty else { return stage == .catchingUp ? "its replicas catch up" : loadProblem }
        let names = awaited.joined(separator: ", ")
        // The holders of the last set are members, so the operator has no node to start.
        if hasQuorumOfHolders, !awaitedVoters.isEmpty {
            return "it waits until the disks of \(names) have recorded its holders"
        }
        let wait = "it waits for the data directories of \(names); start those nodes"
        guard stage == .catchingUp else { return "\(wait). Only if they are lost for good, see `lockstep log recover`" }
        return """
            it needs replicas on a majority of its voters, so \(wait). If they have ended for good, use `lockstep remove`. \
            Only if that is refused, see `lockstep log recover`
            """
    }
}
