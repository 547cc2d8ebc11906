import Lockstep

/// A participant in the roster of a team, with the process whose end removes that participant.
@Wire
struct RosterEntry: Sendable, Hashable, Codable {
    let participant: Participant
    /// The incarnation of a member; nil for a client.
    let member: UInt64?
    /// The session of a client; nil for a member.
    let session: SessionKey?
}

/// The options that all participants of a team must share.
struct Tolerance: Sendable, Hashable, Codable, CustomStringConvertible {
    let failsOnLoss: Bool
    let minimumSize: Int

    var description: String { "`onLoss` .\(failsOnLoss ? "fail" : "continue") and `minimumSize` \(minimumSize)" }
}

/// The input of one participant to one round.
@Wire
struct Contribution: Sendable, Codable {
    var data = Blob()
    /// For each place in the roster, the first offset of that participant's share of the data, and its end. Empty if all get all of it.
    var bounds: [Int] = []

    init(_ data: Blob = Blob(), bounds: [Int] = []) {
        self.data = data
        self.bounds = bounds
    }

    /// Returns true if the shares fit a roster.
    func isValid(for count: Int) -> Bool {
        if bounds.isEmpty { return true }
        guard bounds.count == 2 * count else { return false }
        return (0..<count).allSatisfy { place in
            let start = bounds[2 * place]
            let end = bounds[2 * place + 1]
            return 0 <= start && start <= end && end <= data.count
        }
    }

    func share(of place: Int) -> Blob { bounds.isEmpty ? data : data[bounds[2 * place]..<bounds[2 * place + 1]] }
}

/// The end of a round, which is the same for all of its participants.
@Wire
struct Decision: Sendable, Codable {
    /// The number of the round, from 0 for the forming of the team.
    let round: UInt64
    /// For each place in the round's roster, true if that participant has contributed.
    let contributed: [Bool]
    /// The roster of the next round: the survivors, and then the newcomers.
    let roster: [RosterEntry]
    /// The number of newcomers.
    let admitted: Int
    /// The error of all participants, if their signatures differ or an input was too large.
    let failure: CollectiveError?
}

/// A decision, with the shares that one participant gets.
@Wire
struct Receipt: Sendable, Codable {
    let decision: Decision
    /// For each place in the round's roster, that participant's share for this one; nil if it has not contributed.
    var shares: [Blob?]
}

/// The replicated state of one team.
///
/// A team goes through **rounds**. The **roster** of a round is fixed by the decision of the round before, so all participants know it
/// when they contribute. The round is decided when each participant of the roster has contributed or is gone.
struct TeamState: Sendable, Codable {
    /// The most participants of a team. Each decision carries the whole roster to every participant.
    static let participantsMax = 256

    /// A participant that waits for the team to form, or to admit it.
    struct Applicant: Sendable, Codable {
        let entry: RosterEntry
        /// The number of participants that it expects to form the team.
        let size: Int

        // The state travels between the releases of an upgrade, so a field keeps its first name there.
        private enum CodingKeys: String, CodingKey { case entry = "seat", size }
    }

    let tolerance: Tolerance
    /// The number of the open round.
    private(set) var round: UInt64 = 0
    private(set) var roster: [RosterEntry] = []
    private(set) var waiting: [Applicant] = []
    /// For each place in the roster, the signature of that participant's contribution; nil until it has contributed.
    private var signatures: [Signature?] = []
    /// For each place in the roster, true if that participant has left, has died or was too late.
    private var isGone: [Bool] = []
    /// The inputs of the open round. They are kept only for clients, which may fetch their shares from any member.
    private var inputs: [Contribution?] = []
    /// The last decision, with the roster and the inputs of its round.
    private var last: Decision?
    private var lastRoster: [RosterEntry] = []
    private var lastInputs: [Contribution?] = []

    init(_ tolerance: Tolerance) { self.tolerance = tolerance }

    /// True if the team has no participant left, and none waits.
    var isEmpty: Bool { waiting.isEmpty && !isGone.contains(false) }

    var isForming: Bool { roster.isEmpty }

    /// Returns the place of a participant that is not gone.
    func place(of id: UInt64) -> Int? {
        roster.firstIndex { $0.participant.id == id }.flatMap { isGone[$0] ? nil : $0 }
    }

    mutating func add(_ applicant: Applicant) { waiting.append(applicant) }

    /// Notes a contribution, and returns its place in the roster. Returns nil unless the round waits for it.
    mutating func add(_ contribution: Contribution, _ signature: Signature, of id: UInt64, to round: UInt64) -> (
        place: Int, roster: [RosterEntry]
    )? {
        guard round == self.round, let place = place(of: id), signatures[place] == nil,
            contribution.isValid(for: roster.count)
        else {
            return nil
        }
        signatures[place] = signature
        if roster.contains(where: { $0.session != nil }) { inputs[place] = contribution }
        return (place, roster)
    }

    /// Notes that some participants are gone. Their contributions to the open round still count.
    mutating func remove(where isLost: (RosterEntry) -> Bool) {
        waiting.removeAll { isLost($0.entry) }
        for place in roster.indices where isLost(roster[place]) { isGone[place] = true }
    }

    /// Removes the participants that have not contributed to the open round.
    mutating func removeLate() { for place in roster.indices where signatures[place] == nil { isGone[place] = true } }

    /// Decides the open round, if it waits for no participant.
    mutating func decide(_ team: String) -> Decision? {
        if !isForming, !isGone.contains(false) { begin(round + 1, with: []) }
        guard !isForming else { return form() }
        guard roster.indices.allSatisfy({ signatures[$0] != nil || isGone[$0] }),
            let first = signatures.firstIndex(where: { $0 != nil }), let signature = signatures[first]
        else { return nil }
        let failure = failure(comparingWith: first, in: team)
        let failsByLoss = tolerance.failsOnLoss && signatures.contains(nil)
        let admits = signature.operation == .synchronize && failure == nil && !failsByLoss
        let newcomers = admits ? exchange(&waiting, with: []).map(\.entry) : []
        let survivors = isGone.contains(true) ? roster.indices.filter { !isGone[$0] }.map { roster[$0] } : roster
        return end(
            with: newcomers.isEmpty ? survivors : survivors + newcomers, admitted: newcomers.count, failure: failure)
    }

    private mutating func form() -> Decision? {
        guard let size = waiting.first?.size, waiting.count >= size else { return nil }
        defer { waiting.removeFirst(size) }
        let founders = waiting.prefix(size).map(\.entry).sorted {
            ($0.participant.name, $0.participant.id) < ($1.participant.name, $1.participant.id)
        }
        return end(with: founders, admitted: 0, failure: nil)
    }

    private mutating func end(with next: [RosterEntry], admitted: Int, failure: CollectiveError?) -> Decision {
        let decision = Decision(
            round: round, contributed: signatures.map { $0 != nil }, roster: next, admitted: admitted,
            failure: failure)
        last = decision
        lastRoster = roster
        lastInputs = inputs
        begin(round + 1, with: next)
        return decision
    }

    private mutating func begin(_ round: UInt64, with roster: [RosterEntry]) {
        self.round = round
        self.roster = roster
        signatures = Array(repeating: nil, count: roster.count)
        isGone = Array(repeating: false, count: roster.count)
        inputs = Array(repeating: nil, count: roster.count)
    }

    private func failure(comparingWith first: Int, in team: String) -> CollectiveError? {
        if let place = signatures.firstIndex(where: { $0?.operation == .tooLarge }) {
            return CollectiveError(
                .inputTooLarge,
                """
                "\(roster[place].participant)" cannot send its \(signatures[place]?.count ?? 0) bytes to the team "\(team)". Split the \
                input, or raise `valueLimitBytes` on all members.
                """)
        }
        guard let place = signatures.firstIndex(where: { $0 != nil && $0 != signatures[first] }),
            let other = signatures[place],
            let difference = signatures[first]?.difference(from: other, among: roster.map(\.participant))
        else { return nil }
        return CollectiveError(
            .mismatch,
            """
            The participants of "\(team)" differ in the \(difference.what): "\(roster[first].participant)" has \(difference.own), and \
            "\(roster[place].participant)" has \(difference.other). Let all of them make the same calls in the same order.
            """)
    }

    /// Returns the last decision if it is of `round` or later, and has a participant in its roster.
    func decision(from round: UInt64, for id: UInt64) -> Decision? {
        guard let last, last.round >= round, place(of: id) != nil else { return nil }
        return last
    }

    /// Returns the shares of a client in the last round.
    func lastShares(of id: UInt64) -> [Blob?] {
        guard let place = lastRoster.firstIndex(where: { $0.participant.id == id }) else { return [] }
        return lastInputs.map { $0?.share(of: place) }
    }
}
