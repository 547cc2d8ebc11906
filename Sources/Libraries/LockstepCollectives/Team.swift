@_spi(Services) import Lockstep
import Synchronization

/// One participant's access to a named team, whose participants make the same operations in the same order.
///
/// ```swift
/// let team = try await node.team("training", size: 3)
/// let mean = try await team.allReduce(gradient, .average)
/// print(mean.value, "from", mean.contributors)
/// ```
///
/// A participant makes one operation at a time. It stays in the team until it calls ``leave()``, drops this object, or its process ends.
/// It also leaves if an operation is cancelled, or throws an error that the other participants do not get.
public final class Team: Sendable {
    /// The options of a participant.
    public struct Options: Sendable, Hashable {
        /// The behavior of an operation when a participant is lost before it has contributed.
        public enum LossPolicy: Sendable, Hashable {
            /// The operation returns the result of the other participants.
            case `continue`
            /// The operation throws ``CollectiveError/Code/participantLost`` at all survivors.
            case fail
        }

        /// The participant's name; nil for the name of its node or client. The first participants are ordered by their names.
        public var name: String?
        /// The policy, which must be the same for all participants.
        public var onLoss = LossPolicy.continue
        /// The least number of contributors, which must be the same for all participants. With fewer, an operation throws
        /// ``CollectiveError/Code/participantLost``. ``Team/synchronize(_:)`` still works, so that newcomers can fill the team.
        public var minimumSize = 1
        /// The longest wait for other participants. Those whose inputs have not arrived by then are removed from the team.
        public var timeout = Duration.seconds(60)

        /// Creates the default options.
        public init() {}
    }

    /// The end of one round.
    struct Outcome {
        /// The participants of the round.
        let roster: [RosterEntry]
        let receipt: Receipt

        var contributors: [Participant] {
            zip(roster, receipt.decision.contributed).compactMap { $1 ? $0.participant : nil }
        }

        /// The participants that have not contributed.
        var missing: [Participant] {
            zip(roster, receipt.decision.contributed).compactMap { $1 ? nil : $0.participant }
        }

        /// The participants that are not in the next round, though they may have contributed.
        var gone: [Participant] {
            let next = receipt.decision.roster
            return next.count - receipt.decision.admitted == roster.count
                ? [] : roster.filter { !next.contains($0) }.map(\.participant)
        }
    }

    private enum Activity {
        case idle
        /// The participant is in an operation, and may begin no other.
        case operating
        /// The participant has left for good.
        case left
    }

    private struct State {
        var round: UInt64 = 0
        var roster: [RosterEntry] = []
        /// The participants that have the team's state, while this newcomer has not been given it.
        var veterans: [Participant]?
        var activity = Activity.idle
    }

    /// The team's name.
    public let name: String
    /// This participant.
    public let me: Participant
    let options: Options
    let collectives: Collectives
    /// The handle for calls that may take as long as the team's timeout.
    private let longCalls: Teams.Handle
    private let state = Mutex(State())

    init(_ name: String, as me: Participant, _ options: Options, in collectives: Collectives) {
        self.name = name
        self.me = me
        self.options = options
        self.collectives = collectives
        longCalls = collectives.teams.within(max(options.timeout, collectives.teams.group.usualTimeout))
        collectives.mailboxes.open(me.id)
    }

    deinit { beginLeaving() }

    /// The participants of the next operation, in their order. The list changes only during operations, and is the same for all
    /// participants. So it may have a participant that has died since the last operation.
    public var participants: [Participant] { roster.map(\.participant) }

    /// This participant's position in ``participants``.
    public var rank: Int { state.withLock { $0.roster.firstIndex { $0.participant.id == me.id } ?? 0 } }

    var roster: [RosterEntry] { state.withLock(\.roster) }

    /// True if this participant has joined a running team, until ``synchronize(_:)`` has given it the state.
    public var isNewcomer: Bool { veterans != nil }

    package internal(set) var veterans: [Participant]? {
        get { state.withLock(\.veterans) }
        set { state.withLock { $0.veterans = newValue } }
    }

    /// Leaves the team. The other participants go on as after a death, but without waiting. Nothing happens the second time.
    public func leave() async { await beginLeaving()?.value }

    @discardableResult
    func beginLeaving() -> Task<Void, Never>? {
        guard state.withLock({ exchange(&$0.activity, with: .left) }) != .left else { return nil }
        collectives.mailboxes.close(me.id)
        return Task { [collectives, name, me] in await collectives.remove(me, from: name) }
    }

    // MARK: - Rounds

    func join(size: Int) async throws {
        let decision = try await leavingOnError {
            try await apply(size: size)
            return try await receipt(from: 0) {
                throw CollectiveError(
                    .timedOut,
                    """
                    The team "\(name)" has not taken "\(me)" in within \(options.timeout). Start \(size) participants; or, if the team \
                    exists, let its participants call `synchronize`.
                    """)
            }.decision
        }
        let veterans = decision.admitted > 0 ? decision.roster.dropLast(decision.admitted).map(\.participant) : nil
        state.withLock {
            $0.round = decision.round + 1
            $0.roster = decision.roster
            $0.veterans = veterans
        }
    }

    /// Adds this participant to those that wait, as soon as all members are ready for teams and this process is in its cluster.
    private func apply(size: Int) async throws {
        let deadline = options.timeout.deadline
        let tolerance = Tolerance(failsOnLoss: options.onLoss == .fail, minimumSize: options.minimumSize)
        while true {
            do {
                return try await longCalls.join(name, size: size, tolerance, as: me)
            } catch let error as LockstepError where error.code == .groupNotActive {
                throw CollectiveError(
                    .timedOut,
                    "The team \"\(name)\" cannot form, because a member has called neither `team` nor `collectives()`. `lockstep status` names it."
                )
            } catch let error as LockstepError
                where error.isUnavailable && !error.mayHaveRun && LocalClock.now < deadline
            {
                try await LocalClock.sleep(for: .milliseconds(20))
            }
        }
    }

    /// Runs the rounds of one operation.
    nonisolated(nonsending) func operate<Value>(
        isSynchronizing: Bool = false, _ body: nonisolated(nonsending) () async throws -> Value
    ) async throws -> Value {
        try state.withLock { state in
            guard state.activity != .left else { throw CollectiveError.removed(from: name) }
            guard state.activity == .idle else {
                throw CollectiveError(
                    .invalid, "\"\(me)\" has begun another operation of \"\(name)\". Await one before the next.")
            }
            guard state.veterans == nil || isSynchronizing else {
                throw CollectiveError(.invalid, "\"\(me)\" is a newcomer in \"\(name)\". Call `synchronize` first.")
            }
            state.activity = .operating
        }
        defer { state.withLock { if $0.activity == .operating { $0.activity = .idle } } }
        return try await leavingOnError(body)
    }

    /// Leaves the team after any error that the other participants do not get, so that they need not wait for this one.
    private nonisolated(nonsending) func leavingOnError<Value>(_ body: nonisolated(nonsending) () async throws -> Value)
        async throws -> Value
    {
        do {
            return try await body()
        } catch {
            let code = (error as? CollectiveError)?.code
            let isShared = [.mismatch, .participantLost, .inputTooLarge].contains(code)
            if !isShared || state.withLock({ $0.veterans != nil || $0.round == 0 }) { beginLeaving() }
            if (error as? LockstepError)?.code == .excluded { throw CollectiveError.removed(from: name) }
            throw Task.isCancelled && code == nil ? CancellationError() : error
        }
    }

    /// Contributes to the next round, and returns its outcome.
    ///
    /// - Throws: The error of the decision; `participantLost` if the options say so; or an error of this participant alone.
    nonisolated(nonsending) func round(_ signature: Signature, _ contribution: consuming Contribution = Contribution())
        async throws -> Outcome
    {
        let (round, roster) = state.withLock { ($0.round, $0.roster) }
        do {
            try await longCalls.contribute(
                contribution.data, bounds: contribution.bounds, signature, to: name, round: round, as: me.id)
        } catch let error as LockstepError where error.code == .messageTooLarge {
            let refusal = Signature(.tooLarge, count: contribution.data.count)
            try await longCalls.contribute(Blob(), bounds: [], refusal, to: name, round: round, as: me.id)
        }
        let receipt = try await receipt(from: round) { try await collectives.teams.expire(name, round: round) }
        guard receipt.decision.round == round else { throw CollectiveError.removed(from: name) }
        state.withLock {
            $0.round = round + 1
            $0.roster = receipt.decision.roster
        }
        if let failure = receipt.decision.failure { throw failure }
        let outcome = Outcome(roster: roster, receipt: receipt)
        let count = receipt.decision.contributed.count(where: \.self)
        if count < roster.count { try tolerate(lossOf: outcome.missing) }
        guard count >= options.minimumSize || [.synchronize, .giveState].contains(signature.operation) else {
            throw CollectiveError(
                .participantLost,
                "The team \"\(name)\" has \(count) contributors, and its `minimumSize` is \(options.minimumSize). Admit newcomers with `synchronize`."
            )
        }
        return outcome
    }

    /// Throws if the policy does not let an operation go on without some participants.
    func tolerate(lossOf lost: [Participant]) throws {
        guard options.onLoss == .fail else { return }
        throw CollectiveError(
            .participantLost,
            """
            The team "\(name)" has lost \(lost.map { "\"\($0)\"" }.joined(separator: ", ")), so the operation has no result. Repeat it \
            to go on without them.
            """)
    }

    /// Waits for the decision of a round, or of a later one.
    ///
    /// - Parameter expire: Ends the wait, when the timeout has passed.
    private nonisolated(nonsending) func receipt(
        from round: UInt64, expire: nonisolated(nonsending) () async throws -> Void
    ) async throws -> Receipt {
        var waited: Int64 = 0
        var lookedAt = LocalClock.now
        var failingSince: Int64?
        while true {
            if let receipt = try await collectives.mailboxes.next(for: me.id) { return receipt }
            guard state.withLock(\.activity) != .left else { throw CollectiveError.removed(from: name) }
            let firstAttempt = failingSince ?? LocalClock.now
            failingSince = firstAttempt
            do {
                // The replica of a member fills its mailbox, and the question only reveals a removal.
                let receipt = try await collectives.teams.receipt(of: name, from: round, for: me.id)
                if let receipt, collectives.isClient { return try await complete(receipt) }
                failingSince = nil
                if receipt != nil { continue }
            } catch let error as LockstepError where error.isTransient && !error.isMemberOut {
                guard LocalClock.now - firstAttempt < options.timeout.nanoseconds else { throw error }
            }
            // A long gap means that this process or the cluster has stood still. The other participants may have too, so it does not count.
            waited += min(
                LocalClock.now - exchange(&lookedAt, with: LocalClock.now), 3 * Mailboxes.checkInterval.nanoseconds)
            if waited >= options.timeout.nanoseconds { try await expire() }
        }
    }

    /// Fetches the large shares of a client.
    private func complete(_ receipt: Receipt) async throws -> Receipt {
        guard receipt.shares.isEmpty,
            receipt.decision.roster.dropLast(receipt.decision.admitted).contains(where: { $0.participant == me })
        else { return receipt }
        var receipt = receipt
        for (place, hasContributed) in receipt.decision.contributed.enumerated() {
            receipt.shares.append(
                hasContributed
                    ? try await longCalls.share(
                        of: name, round: receipt.decision.round, from: place, for: me.id) : nil)
        }
        return receipt
    }

    /// Returns a contribution whose bytes `fill` writes.
    ///
    /// - Parameter shares: The offsets that each participant of the roster gets; nil if all get all of them.
    func contribution(count: Int, shares: [Range<Int>]? = nil, _ fill: (UnsafeMutableRawBufferPointer) -> Void) throws
        -> Contribution
    {
        let data = try collectives.teams.group.makeBlob(count: count, shares: sharesOfMembers(shares, of: count), fill)
        return Contribution(data, bounds: shares?.flatMap { [$0.lowerBound, $0.upperBound] } ?? [])
    }

    /// Returns the offsets that each member must receive; nil if all members keep all of them for clients.
    private func sharesOfMembers(_ shares: [Range<Int>]?, of count: Int) -> [UInt64: Range<Int>]? {
        var ofMembers: [UInt64: Range<Int>] = [:]
        for (place, entry) in roster.enumerated() {
            guard let member = entry.member else { return nil }
            let share = shares?[place] ?? 0..<count
            if share.isEmpty { continue }
            let known = ofMembers[member] ?? share
            ofMembers[member] = min(known.lowerBound, share.lowerBound)..<max(known.upperBound, share.upperBound)
        }
        return ofMembers
    }
}
