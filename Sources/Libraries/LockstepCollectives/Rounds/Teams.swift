import Distributed
@_spi(Services) import Lockstep

/// The replicated state of all teams. It decides who has contributed to each round, and computes nothing.
@Replicated
distributed actor Teams: ViewAware, ClientAware, ChecksBeforeChanging {
    /// Tells a client that a round of one of its teams is decided.
    typealias Change = Bool

    static let group: GroupID = "collectives.teams"
    /// The most teams of a cluster. A view change visits all of them in one update.
    private static let teamsMax = 1024
    /// The most bytes of shares that a client gets with a decision. It fetches larger shares one by one.
    private static let receiptBytesMax = 1 << 15

    private var teams: [String: TeamState] = [:]
    /// Receives the shares and the decisions for the participants of this member.
    @Local private var mailboxes: Mailboxes?

    init(_ mailboxes: Mailboxes, actorSystem: LockstepSystem) {
        self.mailboxes = mailboxes
        self.actorSystem = actorSystem
    }

    distributed func join(_ team: String, size: Int, _ tolerance: Tolerance, as participant: Participant) throws {
        var state = teams[team] ?? TeamState(tolerance)
        if state.isForming, let other = state.waiting.first?.size, other != size {
            throw CollectiveError(
                .mismatch,
                "The team \"\(team)\" is forming with a size of \(other), not \(size). Give all the same size.")
        }
        guard state.tolerance == tolerance else {
            throw CollectiveError(
                .mismatch, "The team \"\(team)\" has \(state.tolerance), not \(tolerance). Give all the same options.")
        }
        guard state.roster.count + state.waiting.count < TeamState.participantsMax,
            teams.count < Self.teamsMax || teams[team] != nil
        else {
            throw CollectiveError(
                .invalid,
                "A cluster has at most \(Self.teamsMax) teams of \(TeamState.participantsMax) participants. Leave those that are unused."
            )
        }
        let member = context.client == nil ? context.caller.incarnation : nil
        state.add(
            .init(entry: RosterEntry(participant: participant, member: member, session: context.client), size: size))
        teams[team] = state
        decide(team)
    }

    /// Takes a participant's input. The data comes first, so that a blob of the pool is not copied.
    distributed func contribute(
        _ data: Blob, bounds: [Int], _ signature: Signature, to team: String, round: UInt64, as id: UInt64
    ) throws {
        let contribution = Contribution(data, bounds: bounds)
        guard let (place, roster) = teams[team]?.add(contribution, signature, of: id, to: round) else {
            throw CollectiveError.removed(from: team)
        }
        mailboxes?.put(contribution, from: place, among: roster)
        decide(team)
    }

    /// Removes the participants that have not contributed to a round, if it is still open.
    distributed func expire(_ team: String, round: UInt64) {
        guard teams[team]?.round == round else { return }
        teams[team]?.removeLate()
        decide(team)
    }

    distributed func leave(_ team: String, as id: UInt64) {
        teams[team]?.remove { $0.participant.id == id }
        decide(team)
    }

    /// Returns the decision that a participant waits for; nil while the round is open. The shares are left out if they are large.
    @Query
    distributed func receipt(of team: String, from round: UInt64, for id: UInt64) throws -> Receipt? {
        guard let state = teams[team],
            state.place(of: id) != nil || state.waiting.contains(where: { $0.entry.participant.id == id })
        else { throw CollectiveError.removed(from: team) }
        guard let decision = state.decision(from: round, for: id) else { return nil }
        let shares = state.lastShares(of: id)
        let bytes = shares.reduce(0) { $0 + ($1?.count ?? 0) }
        return Receipt(decision: decision, shares: bytes <= Self.receiptBytesMax ? shares : [])
    }

    /// Returns one contributor's share for a client in the last round.
    @Query
    distributed func share(of team: String, round: UInt64, from place: Int, for id: UInt64) throws -> Blob {
        guard let state = teams[team], state.decision(from: round, for: id)?.round == round,
            case let shares = state.lastShares(of: id), shares.indices.contains(place), let share = shares[place]
        else { throw CollectiveError.removed(from: team) }
        return share
    }

    /// Returns the numbers of a team's participants, and of those that wait for it.
    @Query
    distributed func census(of team: String) -> [Int] {
        [teams[team]?.roster.count ?? 0, teams[team]?.waiting.count ?? 0]
    }

    private func decide(_ team: String) {
        guard let index = teams.index(forKey: team) else { return }
        if let decision = teams.values[index].decide(team) {
            mailboxes?.put(decision)
            if case let clients = decision.roster.compactMap(\.session), !clients.isEmpty {
                publish(true, to: Set(clients))
            }
        }
        if teams.values[index].isEmpty { teams.remove(at: index) }
    }

    func viewChanged(_ view: GroupView) {
        let gone = Set(view.gone.map(\.incarnation))
        remove { $0.member.map(gone.contains) == true }
    }

    func sessionEnded(_ session: SessionKey) { remove { $0.session == session } }

    private func remove(where isLost: (RosterEntry) -> Bool) {
        for team in teams.keys.sorted() {
            teams[team]?.remove(where: isLost)
            decide(team)
        }
    }
}
