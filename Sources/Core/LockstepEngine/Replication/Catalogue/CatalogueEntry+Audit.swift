// The decisions about replicas that differ. `docs/internals/divergence.md` has the rules.
extension CatalogueEntry {
    /// The properties because of which all calls fail; nil if the group serves.
    var disputed: [String]? {
        guard let disputed = audit.disputed, stage == .active, repairs else { return nil }
        return disputed
    }

    /// True if the group cannot wait for the backoff of its stopped replicas, because it would not serve or have a single copy.
    var needsStoppedReplicas: Bool {
        guard !audit.stopped.isEmpty else { return false }
        let staying = replicas.count { !isLeaving($0) }
        return staying < max(plan.least, 2) || durable?.stage == .catchingUp
    }

    /// The build of each replica that has the state, by incarnation.
    var wholeBuilds: [UInt64: UInt64] { hosts.filter { $0.value.status == .whole }.mapValues(\.build) }

    /// True if the hosts run different builds.
    var mixesBuilds: Bool { Set(hosts.values.map(\.build)).count > 1 }

    private var repairs: Bool { hosts.values.allSatisfy(\.repairs) }

    private var mayPoll: Bool { stage == .active && repairs && audit.disputed == nil }

    /// Applies an event of the audit.
    ///
    /// - Returns: The reason why an operator's choice is refused; otherwise nil.
    mutating func note(_ update: AuditRecord.Update, of node: UInt64, in view: ClusterView) -> String? {
        let builds = wholeBuilds
        switch update {
        case .suspect(let name, let properties, let wasEqual):
            guard mayPoll, audit.finding == nil, let other = view.members.first(where: { $0.name == name }),
                let build = builds[node], build == builds[other.incarnation]
            else { break }
            let owesBallot = audit.poll != nil && audit.poll?.ballots[node] == nil
            if !owesBallot { audit.beginPoll(about: properties, followsUpgrade: audit.wasUpgraded && !wasEqual) }
        case .outvoted(let losers, let properties, let number):
            guard stage == .active, number == view.number, audit.disputed == nil else { break }
            noteOutvoted(losers)
            let minority = losers.union(audit.finding?.minority ?? [])
            audit.finding = AuditPoll.Finding(properties: properties, minority: minority)
            audit.poll = nil
        case .ballot(let ballot, let number):
            guard mayPoll, audit.poll?.number == number, builds[node] != nil else { break }
            audit.poll?.ballots[node] = ballot
            audit.finding = audit.poll?.finding(among: builds, in: view)
            if audit.poll?.ballots.count == builds.count { audit.poll = nil }
        case .refill(let number):
            if audit.stopped[node] == number { allowRefill(of: node) }
        case .keep(let name):
            return keepReplica(of: name, in: view)
        }
        return nil
    }

    private mutating func keepReplica(of name: String, in view: ClusterView) -> String? {
        guard stage == .active, let properties = audit.disputed, audit.finding == nil else {
            return "the group does not wait for a choice among its replicas. `lockstep status` shows its state"
        }
        let candidates = view.members.filter { hosts[$0.incarnation]?.status == .whole }
        guard let kept = candidates.first(where: { $0.name == name }) else {
            return "that member has no replica. Choose one of \(candidates.map(\.name).joined(separator: ", "))"
        }
        audit.finding = AuditPoll.Finding(properties: properties, minority: replicas.subtracting([kept.incarnation]))
        return nil
    }

    /// Lets the last finding take effect, at the beginning of a view. The members in `audit.stopped` must then become spares.
    mutating func applyFinding(in view: ClusterView) {
        audit.stopped = needsStoppedReplicas ? [:] : audit.stopped.filter { hosts[$0.key] != nil }
        audit.repeatPoll()
        guard let finding = audit.finding.take() else { return }
        audit.wasUpgraded = mixesBuilds
        // The majority may have left with the last view. Then only an operator can choose.
        let kept = finding.minority.map { Set(wholeBuilds.keys).subtracting($0) } ?? []
        durable?.noteVerdict(about: finding.properties, keeping: kept, in: view)
        guard !kept.isEmpty else {
            audit.disputed = finding.properties
            audit.poll = nil
            return
        }
        audit.disputed = nil
        // A member that is being given the state stops too, because its source may be in the minority.
        for node in replicas.subtracting(kept) { audit.stopped[node] = view.number }
    }
}
