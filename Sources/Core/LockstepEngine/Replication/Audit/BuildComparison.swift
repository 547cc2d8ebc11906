import LockstepProtocol

/// Compares the replicas of one view that run different builds, as one of these replicas sees it.
///
/// A round begins with a request in the group's order. Each replica reports the hashes that it has at that position, and shows the
/// updates before the position once the reports agree. `docs/internals/divergence.md` has the rules.
struct BuildComparison {
    /// The replicas of a view that mixes builds.
    struct Plan: Sendable {
        let view: UInt64
        /// The replicas, by their places.
        let members: [ClusterView.Member]
        /// This node's place.
        let place: Int
        /// The places of the replicas that can send, and have had the state since the view began.
        let reporters: Set<Int>
        /// True if this node has had the state since the view began.
        let isWhole: Bool
        /// The properties whose encodings differ between the releases.
        let incomparable: Set<String>
    }

    /// The hashes of one replica at the position of a request.
    struct Report: Codable, Sendable {
        /// The hash of each property, by the hash of its name.
        var properties: [UInt64: UInt64]
        /// The sum of the hashes of all results since the builds have differed.
        var results: UInt64
        /// False if the replica has run updates on a loaded or transferred state, and has not agreed with the others since.
        var isTrusted: Bool

        /// Returns the hashes of the names of the properties that both reports have, and that differ.
        func differingProperties(from other: Report) -> Set<UInt64> {
            Set(properties.keys.filter { other.properties[$0] != nil && other.properties[$0] != properties[$0] })
        }

        func agrees(with other: Report) -> Bool {
            differingProperties(from: other).isEmpty && results == other.results
        }
    }

    enum Message: Codable, Sendable {
        /// Begins a round, which replaces the open round. From then on the replicas wait for the sender's reports too.
        case request(view: UInt64)
        case report(Report, view: UInt64, round: UInt64)
    }

    /// The result of a round.
    enum Verdict {
        /// This replica may show its updates.
        case agreed
        /// This replica is kept, but must wait until the trusted replicas that differ from it have been stopped.
        case waits
        /// This replica differs from the replica that is kept, as do the other replicas in `losers`.
        case lost(to: ClusterView.Member, own: Report, kept: Report, losers: Set<UInt64>)
    }

    let plan: Plan
    /// The places of the replicas whose reports a round waits for.
    private(set) var reporters: Set<Int>
    /// The position of the open round's request; nil if no round is open.
    private(set) var round: UInt64?
    private var reports: [Int: Report] = [:]

    init(_ plan: Plan) {
        self.plan = plan
        reporters = plan.reporters
    }

    /// True if this replica requests the next round after an update.
    var leads: Bool { reporters.min() == plan.place }

    mutating func beginRound(at position: UInt64, of sender: Int) {
        reporters.insert(sender)
        round = position
        reports = [:]
    }

    /// Ignores the open round, which does not wait for this replica.
    mutating func skipRound() { round = nil }

    /// Records a report. Returns the verdict after the last report of the open round, and nil otherwise.
    mutating func note(_ report: Report, of place: Int, in round: UInt64) -> Verdict? {
        guard round == self.round else { return nil }
        reports[place] = report
        guard let own = reports[plan.place], reporters.isSubset(of: reports.keys) else { return nil }
        self.round = nil
        // The results of an untrusted replica have no say, because the others may have shown theirs without waiting for it.
        let trusted = reports.filter { reporters.contains($0.key) && $0.value.isTrusted }
        let voters = trusted.isEmpty ? reports.filter { reporters.isEmpty || reporters.contains($0.key) } : trusted
        // Among equally large parties, the oldest member decides.
        func weight(_ place: Int, _ report: Report) -> (Int, Int) {
            (voters.values.count(where: report.agrees), -plan.members[place].rank)
        }
        guard let kept = voters.max(by: { weight($0.key, $0.value) < weight($1.key, $1.value) }) else {
            preconditionFailure("a round must have a report")
        }
        let losers = voters.filter { !$0.value.agrees(with: kept.value) }.keys
        guard own.agrees(with: kept.value) else {
            let incarnations = (losers + [plan.place]).map { plan.members[$0].incarnation }
            return .lost(to: plan.members[kept.key], own: own, kept: kept.value, losers: Set(incarnations))
        }
        return losers.isEmpty ? .agreed : .waits
    }
}

extension GroupPart {
    /// The places of the replicas that the rounds wait for from the beginning of the view: those with a ring and the state.
    var reporters: Set<Int> { wholePlaces.intersection(layout.senders) }
}

extension BuildComparison.Plan {
    /// Returns nil if all replicas run one build.
    init?(_ part: GroupPart, in view: ClusterView) {
        guard part.mixesBuilds else { return nil }
        self.init(
            view: view.number, members: part.members, place: part.layout.me,
            reporters: part.reporters, isWhole: part.isWhole,
            incomparable: part.unavailableMethods.incomparableProperties)
    }
}

extension BuildComparison.Message {
    var encoded: CallArguments {
        var message = CallArguments()
        message.begin(CallHeader(.comparison))
        WireWriter.bytes(ofPlain: self).withUnsafeBytes { bytes in message.withWriter { $0.writeRaw(bytes) } }
        return message
    }
}
