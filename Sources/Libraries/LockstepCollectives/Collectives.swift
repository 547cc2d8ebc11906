@_spi(Services) import Lockstep

/// This process's access to the teams of a cluster.
///
/// ```swift
/// let team = try await node.team("training", size: 3)
/// let sum = try await team.allReduce(gradient, .sum)
/// ```
///
/// Every member but witnesses calls ``Lockstep/Node/collectives()`` or ``Lockstep/Node/team(_:size:options:)`` when it starts. Operations wait until all
/// members have.
public final class Collectives: Sendable {
    /// The choices that a simulation changes. All participants must have the same.
    package struct Tuning: Sendable {
        /// The most bytes that a participant receives in an `allReduce` of one round.
        let oneRoundBytesMax: Int
        /// False takes out the rule that an `allReduce` begins again when it has lost a chunk.
        let repeatsAttempts: Bool

        package init(oneRoundBytesMax: Int = 1 << 17, repeatsAttempts: Bool = true) {
            self.oneRoundBytesMax = oneRoundBytesMax
            self.repeatsAttempts = repeatsAttempts
        }
    }

    /// The most bytes of a team's or a participant's name. Each contribution carries the team's name.
    private static let nameBytesMax = 128
    /// The pause between two attempts to remove a participant, for the errors that come at once.
    private static let removalPause = Duration.milliseconds(20)

    let tuning: Tuning
    let teams: Teams.Handle
    let mailboxes: Mailboxes
    let isClient: Bool
    private let name: String
    /// Wakes the participants of a client.
    private let listener: Task<Void, Never>?

    package init(on host: some GroupHost, named name: String, _ tuning: Tuning = Tuning()) async throws {
        self.tuning = tuning
        var options = GroupOptions()
        // Inputs travel as bytes, which all programs decode alike.
        options.assumesEqualBuilds = true
        options.needsReplica = true
        options.poller = 0
        // An operation adds nothing to the state for long, and a refusal would cost its participant's place.
        options.allowedAtMemoryLimit = ["contribute", "leave", "expire"]
        let mailboxes = Mailboxes()
        teams = try await host.host(Teams.group, placement: .everyone, options: options) {
            Teams(mailboxes, actorSystem: $0)
        }
        self.mailboxes = mailboxes
        self.name = name
        isClient = false
        listener = nil
    }

    package init(_ client: Client) async throws {
        tuning = Tuning()
        let teams = try await client.session(with: Teams.self, Teams.group)
        let mailboxes = Mailboxes()
        self.teams = teams
        self.mailboxes = mailboxes
        name = client.configuration.name
        isClient = true
        listener = Task { [changes = teams.group.changes] in
            var changes = changes.makeAsyncIterator()
            // After an error the participants still ask at intervals, and get that error themselves.
            while (try? await changes.next()) != nil { mailboxes.ringAll() }
        }
    }

    deinit { listener?.cancel() }

    /// The group that implements all teams.
    package static var group: GroupID { Teams.group }

    /// Returns the number of participants of a team's next operation, and the number of those that wait to form or to join the team.
    package func census(of team: String) async throws -> (participants: Int, waiting: Int) {
        let counts = try await teams.census(of: team)
        return (counts[0], counts[1])
    }

    /// Joins a team.
    ///
    /// The call returns on the first `size` participants when all of them have come. A later participant is a newcomer: its call returns
    /// when the others call ``Team/synchronize(_:)``.
    ///
    /// - Parameters:
    ///   - name: The team's name, of 1 to 128 bytes.
    ///   - size: The number of participants that form the team: 1 to 256. It is ignored while the team exists.
    ///   - options: The options of this participant.
    /// - Throws: ``CollectiveError`` with ``CollectiveError/Code/timedOut`` after ``Team/Options/timeout``, or `LockstepError`.
    public func team(_ name: String, size: Int, options: Team.Options = Team.Options()) async throws -> Team {
        // The ID is never 0, which stands for no root in a signature.
        let participant = Participant(name: options.name ?? self.name, id: localRandomNumber() | 1)
        let hasValidNames = [name, participant.name].allSatisfy { (1...Self.nameBytesMax).contains($0.utf8.count) }
        let hasValidSizes = (1...TeamState.participantsMax).contains(size) && options.minimumSize >= 1
        guard hasValidNames, hasValidSizes, options.timeout > .zero else {
            throw CollectiveError(
                .invalid,
                """
                The team "\(name.prefix(Self.nameBytesMax))" cannot have a size of \(size) and a timeout of \(options.timeout). Give it 1 to \
                \(TeamState.participantsMax) participants, a positive timeout and `minimumSize`, and names of 1 to 128 bytes.
                """)
        }
        let team = Team(name, as: participant, options, in: self)
        try await team.join(size: size)
        return team
    }

    /// Removes a participant from its team. If the group is unavailable, the method returns, and a task repeats the call.
    ///
    /// Only the other participants of a round can remove a late participant. So a team whose last participant had failed to leave would
    /// admit no newcomer for as long as that participant's process lives.
    func remove(_ participant: Participant, from team: String) async {
        if await tryRemoving(participant, from: team) { return }
        Task {
            repeat {
                try await LocalClock.sleep(for: Self.removalPause)
            } while await !tryRemoving(participant, from: team)
        }
    }

    /// Returns false if the call should be repeated.
    private func tryRemoving(_ participant: Participant, from team: String) async -> Bool {
        do {
            try await teams.leave(team, as: participant.id)
            return true
        } catch let error as LockstepError where error.isTransient && !error.isMemberOut {
            return teams.group.hasLeft
        } catch {
            // This member is out of the cluster, or this client's session has ended. Either event removes the participant.
            return true
        }
    }
}

extension Node {
    /// Returns this node's access to teams. A member that joins no team calls this once, when it starts.
    public func collectives() async throws -> Collectives {
        try await nodeLocal { try await Collectives(on: $0, named: $0.configuration.name) }
    }

    /// Joins a team: see ``Collectives/team(_:size:options:)``.
    public func team(_ name: String, size: Int, options: Team.Options = Team.Options()) async throws -> Team {
        try await collectives().team(name, size: size, options: options)
    }
}

extension Client {
    /// Joins a team: see ``Collectives/team(_:size:options:)``. The members must have called ``Lockstep/Node/collectives()``.
    ///
    /// The others wait for a client that has died until its session ends, so choose a short `ClientConfiguration.sessionTimeout`.
    public func team(_ name: String, size: Int, options: Team.Options = Team.Options()) async throws -> Team {
        try await Collectives(self).team(name, size: size, options: options)
    }
}
