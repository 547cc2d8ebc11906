import Lockstep

/// One party's state in PBFT (Castro and Liskov, *Practical Byzantine Fault Tolerance*, 1999), with one batch in flight.
///
/// The public interface has other words for three of the paper's terms: a **party** is a replica, the **leader** is the
/// primary, and a **proposal** is a pre-prepare message. At most f parties are faulty, and any two quorums share an
/// honest party.
///
/// Begin with ``step(_:ticks:_:)``, and then read `Agreement+NormalCase.swift`, which takes one batch from its proposal
/// to its execution. `docs/internals/byzantine.md` says why the rules are safe.
///
/// The type does no input or output, and takes only messages that a ``Validator`` has accepted. It is deterministic,
/// so that it can be the state of a replicated actor.
package struct Agreement: Codable, Sendable {
    /// A batch with a certificate: the prepares or the commits of a quorum.
    package struct CertifiedBatch: Codable, Sendable {
        package let certificate: Certificate
        package let batch: Batch
    }

    /// A batch with the leader's signed statement that gives the batch its sequence number.
    struct Proposal: Codable, Sendable {
        let signed: Signed
        let batch: Batch
        /// True if every request of the batch is from a client on this party's list of clients.
        var isListed = true

        var digest: Digest { signed.statement.digest }
    }

    /// The encoded state of the machine after the batch with a sequence number.
    struct Checkpoint: Codable, Sendable {
        let sequence: UInt64
        let state: [UInt8]
        /// The approximate bytes of all batches up to the checkpoint.
        let weight: Int
        /// The signatures of f + 1 parties that have the same state; nil until the checkpoint is stable.
        var certificate: Certificate?
    }

    /// A view-change message, with the batch that its sender has prepared. The batch is empty if there is none.
    struct ViewChangeWithBatch: Codable, Sendable {
        let change: ViewChange
        let batch: Batch
    }

    // MARK: - The view

    /// The number of the current view, which determines the leader.
    package internal(set) var view: UInt64 = 0
    /// The message with which the leader has begun the current view; nil in view 0, and during a view change.
    var newView: NewView?
    /// The latest view-change message of each party: this party's own, and those for views that this party leads.
    var viewChanges: [Int: ViewChangeWithBatch] = [:]
    /// The batch from an earlier view that this party, as the leader, must propose before any other batch.
    var batchToRepropose: Batch = []

    // MARK: - The batch in flight

    /// The proposals of the current view that this party has accepted and not executed, by sequence number.
    var proposals: [UInt64: Proposal] = [:]
    /// The signed statements that this party has received or sent.
    var votes = VoteTable()
    /// The next batch with its prepares, from the highest view in which this party has sent a commit for that batch.
    var prepared: CertifiedBatch?

    // MARK: - The executed batches

    /// The sequence number of the last batch that this party has executed; 0 before the first batch.
    package internal(set) var lastExecuted: UInt64 = 0
    /// The certificate that proves ``lastExecuted`` to other parties: the batch's commits, or a checkpoint's votes.
    var lastExecutedProof: Certificate?
    /// The executed batches with their commits, in order. The log reaches back at least to ``latestCheckpoint``.
    package internal(set) var log: [CertifiedBatch] = []
    /// The last checkpoint that this party has taken or loaded.
    var latestCheckpoint: Checkpoint
    /// The last checkpoint that has a certificate. A party that is far behind gets this checkpoint.
    var stableCheckpoint: Checkpoint?
    /// The sequence number of a checkpoint at which an honest party had another state than this party.
    package internal(set) var divergedAt: UInt64?

    // MARK: - The requests and the view-change timer

    /// The requests that are not executed yet: at most one of each client, the oldest first.
    var pendingRequests: [SignedRequest] = []
    /// The requests for which the view-change timer runs. The dictionary maps a client's public key to the number of
    /// that client's request.
    var timedRequests: [[UInt8]: UInt64] = [:]
    /// The view-change timer: the ticks since the view has begun, or since the previous timed requests were executed.
    var timerTicks = 0
    /// The last view in which all timed requests were executed. The timeout doubles with each later view.
    var lastViewWithProgress: UInt64 = 0

    /// The proof of a lie, for each party that is known to have signed two contradicting statements.
    package internal(set) var evidence: [Int: Evidence] = [:]

    /// The names and the order of the fields in a party's data directory.
    private enum CodingKeys: String, CodingKey {
        case view
        case newView
        case lastExecuted = "executed"
        case lastExecutedProof = "proof"
        case log
        case latestCheckpoint = "latest"
        case stableCheckpoint = "stable"
        case divergedAt = "divergence"
        case prepared
        case proposals
        case votes = "ballots"
        case viewChanges = "reports"
        case batchToRepropose = "requiredBatch"
        case pendingRequests = "pending"
        case timedRequests = "awaited"
        case timerTicks = "waited"
        case lastViewWithProgress = "fruitfulView"
        case evidence
    }

    /// Creates the state before the first batch. Checkpoint 0 keeps the machine's first state, so a restart with
    /// another first state has no effect.
    package init(_ machine: any AgreedMachine) throws {
        latestCheckpoint = Checkpoint(sequence: 0, state: try Executor(machine).encoded(), weight: 0)
    }

    /// The sequence number of the batch in flight.
    var nextSequence: UInt64 { lastExecuted + 1 }

    /// False during a view change, until the leader's new-view message arrives. View 0 needs no such message.
    package var isViewActive: Bool { view == 0 || newView != nil }

    // MARK: - A step

    /// Records some messages, and then takes every action that the protocol allows.
    ///
    /// The messages that this party sends in turn are added to the outbox of `context`.
    ///
    /// - Parameter ticks: True advances the view-change timer by one tick.
    /// - Throws: An error if the machine's state cannot be decoded. Nothing has changed then.
    package mutating func step(_ messages: [Message], ticks: Bool, _ context: PartyContext) throws {
        // The executor is not durable, so it may be behind this state. Usually it is not, and the call does nothing.
        try restore(context.executor)
        receiveRequests(among: messages, context)
        for message in messages {
            receive(message, context)
        }
        if ticks { advanceTimer(context) }
        // One action can enable the next: a prepare may complete a quorum, which allows a commit.
        while takeNextAction(context) {}
        stabilizeCheckpoint(context)
    }

    /// Takes the first action whose conditions are met. Returns false if the party must wait for further messages.
    ///
    /// Each action returns true if it has acted, which skips the later actions. The first three actions belong to the
    /// view change, which begins with the parties' **wishes** for another view. The last four are the normal case.
    private mutating func takeNextAction(_ context: PartyContext) -> Bool {
        joinWish(context)
            || startViewChange(context)
            || sendNewView(context)
            || sendProposal(context)
            || sendPrepare(context)
            || sendCommit(context)
            || executeCommittedBatch(context)
    }

    private mutating func receive(_ message: Message, _ context: PartyContext) {
        switch message {
        case .proposal(let signed, let batch):
            receive(Proposal(signed: signed, batch: batch, isListed: true), context)
        case .unlistedProposal(let signed, let batch):
            receive(Proposal(signed: signed, batch: batch, isListed: false), context)
        case .vote(let vote, let proposal):
            record(vote, context)
            if let proposal { record(proposal, context) }
        case .decision(let commits, let batch):
            // Another party helps this party to catch up.
            guard commits.statement.sequence == nextSequence else { return }
            execute(CertifiedBatch(certificate: commits, batch: batch), context)
        case .checkpoint(let certificate, let state):
            loadCheckpoint(state, provenBy: certificate, context)
        case .viewChange(let change, let batch):
            receive(ViewChangeWithBatch(change: change, batch: batch), context)
        case .newView(let message):
            accept(message, context)
        case .evidence(let proof):
            let liar = proof.first.party
            if evidence[liar] == nil { evidence[liar] = proof }
        case .request:
            break  // A step receives all its requests first.
        case .answer, .status:
            break  // An answer is for a client, and a status changes no state.
        }
    }

    // MARK: - Votes

    /// Signs a vote, records it as this party's own, and sends it to all other parties.
    ///
    /// - Parameter proposal: The proposal that a prepare accepts. It travels with the prepare, so that the other
    ///   parties notice a leader that has sent them a different proposal.
    mutating func broadcastVote(_ statement: Statement, accepting proposal: Signed? = nil, _ context: PartyContext) {
        let vote = context.sign(statement)
        record(vote, context)
        context.broadcast(.vote(vote, proposal: proposal))
    }

    /// Adds a statement to ``votes``. If its signer has contradicted itself, all parties get the evidence.
    mutating func record(_ signed: Signed, _ context: PartyContext) {
        let window = context.parameters.window
        let contradictedStatement = votes.add(signed, in: view, near: lastExecuted, within: window)
        let isKnownLiar = evidence[signed.party] != nil
        guard let contradictedStatement, !isKnownLiar else { return }
        let proof = Evidence(contradictedStatement, signed)
        evidence[signed.party] = proof
        context.broadcast(.evidence(proof))
    }

    /// Forgets this party's votes, as a party without a disk would. Only the simulator calls this method.
    package mutating func forgetVotes() {
        votes = VoteTable()
        proposals = [:]
        prepared = nil
    }
}
