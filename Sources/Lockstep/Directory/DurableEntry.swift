import LockstepLog

/// The data directory with which a member hosts a durable group.
struct DataDirectory: Codable, Sendable {
    let identity: UInt64
    let path: String
    let origin: UInt64
    /// The last term that the directory has promised, or has entries of.
    let term: UInt64
    /// The number of nodes with which the member expects its cluster to begin.
    let expected: Int
    let lastSet: HolderSet?
    var skips = LogSkips()
}

/// A member's answer in a recovery, given after it has promised the new term.
struct LogOffer: Codable, Sendable {
    let vote: Vote
    let end: LogPosition
    let isDamaged: Bool
    let acceptsLoss: Bool
    var skips = LogSkips()
}

extension DataDirectory {
    init(_ log: GroupLog) {
        let history = log.reader.history
        let vote = history.stored.vote
        self.init(
            identity: log.node.identity, path: log.node.store.disk.path, origin: vote.origin,
            term: max(vote.term, history.end.term), expected: log.node.configuration.expecting, lastSet: vote.sets.last,
            skips: history.skips)
    }
}

/// The catalogue's record of a durable group: its recovery, and the changes of its holders. `docs/recovery.md` has the rules.
struct DurableEntry: Codable, Sendable {
    enum Stage: Codable {
        /// No replica has the state. The hosts promise a new term, and offer their logs.
        case recovering
        /// The hosts with the best log give it to the other replicas, or too few replicas have it for the placement.
        case catchingUp
        /// The hosts record a new holder set.
        case voting
        case established
    }

    /// An event in the catalogue's order.
    enum Update: Codable, Sendable {
        case offer(LogOffer, term: UInt64)
        /// A directory has recorded a holder set. A holder's directory also has all entries before the set.
        case voted(HolderSet.ID, directory: UInt64)
        /// An operator lets the group go on without the holders that it waits for.
        case acceptLoss
    }

    /// A node that hosts the group, or did while it was a holder.
    struct Host: Codable {
        let incarnation: UInt64
        let host: HostIdentity
        let directory: DataDirectory
    }

    private(set) var stage = Stage.recovering
    /// The vote that every host has to record.
    private(set) var vote = Vote()
    /// The entries that every replica passes over in this term.
    private(set) var skipped: Set<LogEntryID> = []
    /// The hosts, by the identities of their directories.
    private(set) var hosts: [UInt64: Host] = [:]
    /// The offers of the present members, and the votes for the last holder set, by directory.
    private var offers: [UInt64: LogOffer] = [:]
    private(set) var voters: Set<UInt64> = []
    private var acceptsLoss = false
    /// True if the next view begins a new history.
    private var needsNewHistory = false
    /// A member that has hosted the group with a history, even if it is gone.
    private var memberWithHistory: String?
    private var memberCount = 0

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
        guard stage != .recovering, directory.term > vote.term else { return nil }
        return
            "\"\(directory.path)\" has taken part in a later recovery than the other members. Nothing was changed. Restart all members together"
    }

    /// Adds a host. The clock only keeps a failed recovery from outbidding a later one.
    mutating func add(_ directory: DataDirectory, of member: View.Member, in view: View, at time: Timestamp?) {
        memberCount = view.members.count
        if directory.origin != 0 { memberWithHistory = member.name }
        hosts[directory.identity] = Host(
            incarnation: member.incarnation, host: member.traits.host, directory: directory)
        if stage == .recovering, directory.term >= vote.term { recover(after: directory.term, at: time) }
    }

    /// Forgets the offers of members that are gone, and the hosts that no holder set names.
    mutating func keep(only members: Set<UInt64>) {
        memberCount = members.count
        offers = offers.filter { hosts[$0.key].map { members.contains($0.incarnation) } == true }
        hosts = hosts.filter { identity, host in
            members.contains(host.incarnation) || vote.sets.contains { $0.holders[identity] != nil }
        }
    }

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
            if stage == .voting, set == vote.sets.last?.id { voters.insert(directory) }
        case .acceptLoss:
            acceptsLoss = stage != .established
            // The missing holders may have gone on, so a new history begins. That takes another view.
            if stage == .catchingUp || stage == .voting { (stage, needsNewHistory) = (.catchingUp, true) }
        }
        guard stage == .voting, let last = vote.sets.last, awaitedVoters.isEmpty else { return }
        (stage, vote.sets, acceptsLoss) = (.established, [last], false)
    }

    // MARK: - Recovery

    /// Asks all hosts for their logs, in a term above another.
    mutating func recover(after term: UInt64, at time: Timestamp?) {
        (stage, offers) = (.recovering, [:])
        vote.term = max(term + 1, UInt64(clamping: time?.nanoseconds ?? 0))
    }

    func hasOffered(_ node: UInt64) -> Bool { directory(of: node).flatMap { offers[$0] } != nil }

    /// Returns true if other hosts have recorded the present vote, and the group waits for this one.
    func waits(for node: UInt64) -> Bool {
        guard stage != .recovering else { return !offers.isEmpty && !hasOffered(node) }
        return !voters.isEmpty && directory(of: node).flatMap { awaitedVoters[$0] } != nil
    }

    /// The newest vote among the offers.
    private var offeredVote: Vote { offers.sorted { $0.key < $1.key }.reduce(into: vote) { $0.merge($1.value.vote) } }

    /// The holders without whose logs a recovery could lose an entry that has run.
    var awaitedLogs: [String] {
        guard !acceptsLoss, !offers.values.contains(where: \.acceptsLoss) else { return [] }
        guard offeredVote.origin != 0 else {
            // Empty directories that are left alone must not create the group anew.
            if let memberWithHistory {
                return hosts.values.contains { $0.directory.origin != 0 } ? [] : [memberWithHistory]
            }
            let needed = (hosts.values.map(\.directory.expected).max() ?? 0) / 2 + 1
            return memberCount < needed ? ["\(needed - memberCount) more of the expected nodes"] : []
        }
        let (present, intact) = (Set(offers.keys), Set(offers.filter { !$1.isDamaged }.keys))
        let lacking = offeredVote.sets.filter { set in
            // Damage to the last batch of a log looks like a torn write, so one log is trusted only if no other can come.
            let needed = set.count(among: present) == set.holders.count ? 1 : 2
            return set.count(among: present) < set.majority || set.count(among: intact) < needed
        }
        let names = lacking.flatMap(\.holders).filter { !intact.contains($0.key) }.map {
            present.contains($0) ? "\($1) (damaged)" : $1
        }
        return Set(names).sorted()
    }

    /// Ends the recovery.
    ///
    /// - Returns: The members with the best log, none if the group is new; and those that were holders.
    mutating func chooseLog() -> (best: Set<UInt64>, former: Set<UInt64>) {
        defer { offers = [:] }
        (stage, vote) = (.catchingUp, offeredVote)
        acceptsLoss = acceptsLoss || offers.values.contains(where: \.acceptsLoss)
        if vote.origin == 0 { vote.origin = vote.term }
        let end = offers.values.map(\.end).max()
        // The log of a new or restored group has no entry from the term of any holder set.
        needsNewHistory = acceptsLoss || end?.term ?? 0 < vote.sets.first?.id.term ?? .max
        skipped = Self.chooseSkipped(among: offers.sorted { $0.key < $1.key }.map(\.value))
        let best = offers.filter { $1.end == end && $1.end.index > 0 && $1.skips.agrees(with: skipped) }.keys
        let former = offers.keys.filter { vote.sets.last?.holders[$0] != nil }
        return (Set(best.compactMap { hosts[$0]?.incarnation }), Set(former.compactMap { hosts[$0]?.incarnation }))
    }

    /// Returns true, once, if the group is created or restored, or goes on with accepted loss.
    mutating func takeNewHistory() -> Bool { exchange(&needsNewHistory, with: false) }

    // MARK: - Holders

    /// Returns true if a view with these holders would change the stage. `holders` is empty if they would be too few.
    func wants(_ holders: [View.Member], isRestoring: Bool) -> Bool {
        stage == .catchingUp ? !isRestoring && !holders.isEmpty : names(of: holders) != vote.sets.last?.holders
    }

    private func names(of members: [View.Member]) -> [UInt64: String] {
        members.reduce(into: [:]) { names, member in
            if let directory = directory(of: member.incarnation) { names[directory] = member.name }
        }
    }

    /// Returns true if a member's vote may still be needed, and the present members can establish the next holder set.
    func needsVote(of node: UInt64, in view: View) -> Bool {
        guard let own = directory(of: node), vote.sets.contains(where: { $0.holders[own] != nil }) else { return false }
        return stage == .established
            || view.members.contains { directory(of: $0.incarnation).flatMap { awaitedVoters[$0] } != nil }
    }

    /// Begins a view in which some replicas have the state.
    mutating func enter(_ view: View, with holders: [View.Member], isRestoring: Bool, at level: Int) {
        vote.level = level
        guard wants(holders, isRestoring: isRestoring) else { return }
        guard !holders.isEmpty else { return stage = .catchingUp }
        // An earlier set counts by its holders alone, so repeated failures do not lengthen the list.
        var seen: Set<[UInt64: String]> = []
        let next = HolderSet(id: .init(term: vote.term, view: view.number), holders: names(of: holders))
        (stage, vote.sets, voters) = (.voting, vote.sets.filter { seen.insert($0.holders).inserted } + [next], [])
    }

    /// The directories whose votes may establish the last holder set. It needs all its own holders, and enough of each
    /// earlier set that the rest are no majority of it.
    var awaitedVoters: [UInt64: String] {
        guard stage == .voting, let last = vote.sets.last else { return [:] }
        let isOutvoted: (HolderSet) -> Bool = {
            $0.holders.count - $0.count(among: voters.union(last.holders.keys)) >= $0.majority
        }
        let sets = (acceptsLoss ? [] : vote.sets.filter(isOutvoted)) + [last]
        return Dictionary(sets.flatMap(\.holders).filter { !voters.contains($0.key) }.map { ($0.key, $0.value) }) {
            first, _ in first
        }
    }

    /// The names of the holders that the group waits for.
    var awaited: [String] { stage == .recovering ? awaitedLogs : awaitedVoters.values.sorted() }

    /// The reason why calls wait, as readable text; nil if they do not.
    var suspension: String? {
        guard stage != .catchingUp else { return "its replicas catch up" }
        let awaited = awaited
        guard !awaited.isEmpty else { return nil }
        return
            "it waits for the data directories of \(awaited.joined(separator: ", ")); if they are lost for good, see `lockstep log recover`"
    }
}
