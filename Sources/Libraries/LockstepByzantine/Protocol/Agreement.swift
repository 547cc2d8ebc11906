import Lockstep

/// The things that one party needs beside its ``Agreement``, and that are no part of its durable state.
package final class Seat {
    let rules: Constitution
    /// The party's place in the committee.
    let place: Int
    package let executor: Executor
    /// The messages that may be sent once the state that has caused them is durable.
    package var outbox: [Outgoing] = []
    private let signature: Cryptography.Sign

    package init(_ rules: Constitution, place: Int, machine: any AgreedMachine, sign: @escaping Cryptography.Sign) {
        self.place = place
        executor = Executor(machine, flaw: rules.flaw)
        self.rules = rules
        signature = sign
    }

    package func sign(_ statement: Statement) -> Signed {
        Signed(statement, party: place, signature: signature(rules.text(of: statement)))
    }

    func send(_ message: Message, to party: Int? = nil) { outbox.append(Outgoing(message, to: party)) }
}

/// One party's state in PBFT (Castro and Liskov, *Practical Byzantine Fault Tolerance*, 1999), with one batch in flight.
///
/// The type does no input or output, and takes only messages that a ``Validator`` has accepted. It is deterministic, so that it can be the
/// state of a replicated actor. `docs/internals/byzantine.md` has the rules.
package struct Agreement: Codable, Sendable {
    /// A batch with the votes for it.
    package struct Certified: Codable, Sendable {
        package let certificate: Certificate
        package let batch: Batch
    }

    struct Proposal: Codable, Sendable {
        let signed: Signed
        let batch: Batch
        /// False if this party does not list all clients of the batch.
        var isListed = true
    }

    struct Checkpoint: Codable, Sendable {
        let sequence: UInt64
        let state: [UInt8]
        /// The weight of all batches up to the checkpoint.
        let weight: Int
        /// Nil until enough parties have vouched for the state.
        var certificate: Certificate?
    }

    struct Report: Codable, Sendable {
        let change: ViewChange
        let batch: Batch
    }

    package internal(set) var view: UInt64 = 0
    /// The beginning of the view; nil in view 0, and until the view's leader has begun it.
    var newView: NewView?
    /// The number of the last batch that has run.
    package internal(set) var executed: UInt64 = 0
    /// The proof that this batch is decided.
    var proof: Certificate?
    /// The decided batches up to ``executed``, from before the stable checkpoint on.
    package internal(set) var log: [Certified] = []
    /// This party's last checkpoint, and the last checkpoint that has a certificate.
    var latest: Checkpoint
    var stable: Checkpoint?
    /// The last checkpoint, if an honest party has signed another state for it.
    package internal(set) var divergence: UInt64?
    /// The next batch, if this party has committed to it in some view, with the prepares of the highest such view.
    var prepared: Certified?
    /// The proposals of this view, by their sequence numbers.
    var proposals: [UInt64: Proposal] = [:]
    /// The latest statement of each party in each of the ``Ballots``.
    var ballots = Ballots()
    /// The latest view change of each party that this party has made, or needs as a leader.
    var reports: [Int: Report] = [:]
    /// The batch that this party must propose first, as the leader of the view.
    var requiredBatch: Batch = []
    /// The requests that wait, at most one of each client, the oldest first.
    var pending: [SignedRequest] = []
    /// The numbers of the requests that the leader must order in time, by their clients: one batch of the oldest requests.
    var awaited: [[UInt8]: UInt64] = [:]
    /// The ticks since these requests were chosen, or since the view was entered.
    var waited = 0
    /// The last view in which all awaited requests have run.
    var fruitfulView: UInt64 = 0
    package internal(set) var evidence: [Int: Evidence] = [:]

    /// Creates the state before the first batch. It keeps the first state of the machine, which a restart therefore cannot change.
    package init(_ machine: any AgreedMachine) throws {
        latest = Checkpoint(sequence: 0, state: try Executor(machine).encoded(), weight: 0)
    }

    package var isActive: Bool { view == 0 || newView != nil }

    // MARK: - Events

    /// Handles some messages, and the passing of a tick.
    ///
    /// - Throws: An error if the machine's state cannot be decoded. Nothing has changed then.
    package mutating func step(_ messages: [Message], ticks: Bool, _ seat: Seat) throws {
        try restore(seat.executor)
        var places = Dictionary(pending.enumerated().map { ($1.client, $0) }) { first, _ in first }
        var repeats: [SignedRequest] = []
        for case .request(let request) in messages {
            if request.number <= seat.executor.receipts[request.client]?.number ?? 0 {
                repeats.append(request)
            } else if let place = places[request.client] {
                if request.number > pending[place].number { pending[place] = request }
            } else {
                places[request.client] = pending.count
                pending.append(request)
            }
        }
        answer(repeats, seat)
        chooseAwaited()
        for message in messages { receive(message, seat) }
        if ticks { tick(seat) }
        while followWishes(seat) || beginView(seat) || propose(seat) || prepare(seat) || commit(seat) || decide(seat) {}
        stabilize(seat)
    }

    /// Brings the machine to the last batch, after a restart or a transfer of the actor's state.
    package func restore(_ executor: Executor) throws {
        guard executor.sequence != executed else { return }
        try executor.load(latest.state, at: latest.sequence)
        for decision in log.suffix(Int(executed - latest.sequence)) { executor.run(decision.batch) }
    }

    private mutating func receive(_ message: Message, _ seat: Seat) {
        switch message {
        case .request, .answer, .status: break
        case .proposal(let signed, let batch), .unlistedProposal(let signed, let batch):
            note(signed, seat)
            let sequence = signed.statement.sequence
            guard signed.statement.view == view, sequence > executed, sequence <= executed + seat.rules.window,
                proposals[sequence] == nil || seat.rules.flaw == .onePrepare
            else { return }
            let isListed = if case .proposal = message { true } else { false }
            proposals[sequence] = Proposal(signed: signed, batch: batch, isListed: isListed)
        case .vote(let signed, let proposal):
            note(signed, seat)
            if let proposal { note(proposal, seat) }
        case .viewChange(let change, let batch):
            let party = change.signed.party
            let view = change.signed.statement.view
            note(change.signed, seat)
            guard party != seat.place, seat.rules.leader(of: view) == seat.place,
                view > reports[party]?.change.signed.statement.view ?? 0
            else { return }
            reports[party] = Report(change: change, batch: batch)
        case .newView(let newView): adopt(newView, seat)
        case .decision(let certificate, let batch):
            if certificate.statement.sequence == executed + 1 {
                run(Certified(certificate: certificate, batch: batch), seat)
            }
        case .checkpoint(let certificate, let state):
            let sequence = certificate.statement.sequence
            // A party that cannot load the state stays behind, and signs no answer for the requests that it has missed.
            guard sequence > executed, (try? seat.executor.load(state, at: sequence)) != nil else { return }
            latest = Checkpoint(
                sequence: sequence, state: state, weight: seat.executor.weight, certificate: certificate)
            stable = latest
            log = []
            divergence = nil
            advance(to: certificate, seat)
        case .evidence(let found): if evidence[found.first.party] == nil { evidence[found.first.party] = found }
        }
    }

    /// Records a statement, and the evidence if it contradicts an earlier statement.
    mutating func note(_ signed: Signed, _ seat: Seat) {
        guard let former = ballots.add(signed, in: view, near: executed, within: seat.rules.window),
            evidence[signed.party] == nil
        else { return }
        let found = Evidence(former, signed)
        evidence[signed.party] = found
        seat.send(.evidence(found))
    }

    /// Signs a vote, records it, and sends it to all parties.
    mutating func cast(_ statement: Statement, accepting proposal: Signed? = nil, _ seat: Seat) {
        let signed = seat.sign(statement)
        note(signed, seat)
        seat.send(.vote(signed, proposal: proposal))
    }

    // MARK: - One batch. Each step returns true if it has done something.

    /// Returns true if the view's beginning allows a batch as the next one.
    private func allows(_ digest: Digest, _ seat: Seat) -> Bool {
        guard let newView else { return view == 0 }
        guard executed >= newView.floor else { return seat.rules.flaw == .floor }
        return executed > newView.floor || newView.required?.statement.digest ?? digest == digest
            || seat.rules.flaw == .requiredBatch
    }

    private mutating func propose(_ seat: Seat) -> Bool {
        guard seat.rules.leader(of: view) == seat.place, isActive, proposals[executed + 1] == nil else { return false }
        var batch = oldestBatch
        if let newView, executed == newView.floor, newView.required != nil { batch = requiredBatch }
        guard !batch.isEmpty, case let digest = batch.digest, allows(digest, seat) else { return false }
        let signed = seat.sign(Statement(.proposal, view: view, sequence: executed + 1, digest: digest))
        proposals[executed + 1] = Proposal(signed: signed, batch: batch)
        seat.send(.proposal(signed, batch))
        return true
    }

    /// Returns this party's vote for the next batch in this view.
    func ownVote(_ kind: Statement.Kind, _ seat: Seat) -> Signed? {
        ballots[kind, of: seat.place, at: executed + 1].flatMap { $0.statement.view == view ? $0 : nil }
    }

    private mutating func prepare(_ seat: Seat) -> Bool {
        guard let proposal = proposals[executed + 1]?.signed, case let digest = proposal.statement.digest,
            allows(digest, seat)
        else {
            return false
        }
        if let own = ownVote(.prepare, seat) {
            guard seat.rules.flaw == .onePrepare, own.statement.digest != digest else { return false }
            ballots.remove(.prepare, of: seat.place, at: executed + 1)
        }
        let statement = Statement(.prepare, view: view, sequence: executed + 1, digest: digest)
        guard proposals[executed + 1]?.isListed == true || isVouchedFor(statement, seat) else { return false }
        cast(statement, accepting: proposal, seat)
        return true
    }

    /// Returns true if an honest party has prepared a batch, in this view or before. So parties may change their clients one by one.
    private func isVouchedFor(_ prepare: Statement, _ seat: Seat) -> Bool {
        newView?.required?.statement.digest == prepare.digest
            || seat.rules.keys.indices.count { ballots[.prepare, of: $0, at: prepare.sequence]?.statement == prepare }
                > seat.rules.tolerance
    }

    private mutating func commit(_ seat: Seat) -> Bool {
        guard let own = ownVote(.prepare, seat)?.statement, ownVote(.commit, seat) == nil,
            let batch = proposals[executed + 1]?.batch,
            let certificate = ballots.certificate(for: own, by: seat.rules)
        else { return false }
        prepared = Certified(certificate: certificate, batch: batch)
        cast(Statement(.commit, view: view, sequence: executed + 1, digest: own.digest), seat)
        return true
    }

    /// Runs the next batch, if this party has it, and a quorum has committed to it in any view.
    private mutating func decide(_ seat: Seat) -> Bool {
        let next = executed + 1
        let known = [
            proposals[next].map { ($0.signed.statement.digest, $0.batch) },
            prepared.map { ($0.certificate.statement.digest, $0.batch) },
        ]
        let commits = seat.rules.keys.indices.compactMap { ballots[.commit, of: $0, at: next]?.statement }
        // A liar may have kept the last commits to itself, and show them only in its view change.
        let proofs = (newView?.changes ?? []).compactMap(\.proof).filter {
            $0.statement.kind == .commit && $0.statement.sequence == next
        }
        for certificate in proofs + commits.compactMap({ ballots.certificate(for: $0, by: seat.rules) }) {
            guard let batch = known.compactMap(\.self).first(where: { $0.0 == certificate.statement.digest })?.1 else {
                continue
            }
            run(Certified(certificate: certificate, batch: batch), seat)
            return true
        }
        return false
    }

    private mutating func run(_ decision: Certified, _ seat: Seat) {
        for answer in Answer.make(seat.executor.run(decision.batch), sign: seat.sign) { seat.send(.answer(answer)) }
        log.append(decision)
        // A client's next request has taken the place of the request that has run, and must not stay ahead of other clients.
        let served = Set(decision.batch.map(\.client))
        pending = pending.filter { !served.contains($0.client) } + pending.filter { served.contains($0.client) }
        advance(to: decision.certificate, seat)
        // A machine that cannot be encoded keeps its whole log.
        guard isCheckpointDue(seat), let state = try? seat.executor.encoded() else {
            return
        }
        latest = Checkpoint(sequence: executed, state: state, weight: seat.executor.weight)
        cast(Statement(.checkpoint, sequence: executed, digest: Executor.digest(ofState: state)), seat)
    }

    /// A large machine has its checkpoints less often, so that their cost for each request stays the same. The spacing is a power of two,
    /// so that parties keep choosing the same batches even if the sizes of their states have differed.
    private func isCheckpointDue(_ seat: Seat) -> Bool {
        let bits = Int.bitWidth - (latest.state.count / 8).leadingZeroBitCount
        return executed.isMultiple(of: seat.rules.checkpointInterval)
            && seat.executor.weight >> bits > latest.weight >> bits
    }

    private mutating func advance(to certificate: Certificate, _ seat: Seat) {
        executed = certificate.statement.sequence
        proof = certificate
        prepared = nil
        proposals = proposals.filter { [executed] in $0.key > executed }
        ballots.forget(before: executed, within: seat.rules.window)
        pending.removeAll { $0.number <= seat.executor.receipts[$0.client]?.number ?? 0 }
        guard !awaited.isEmpty else { return }
        awaited = awaited.filter { $0.value > seat.executor.receipts[$0.key]?.number ?? 0 }
        if awaited.isEmpty, isActive {
            waited = 0
            fruitfulView = view
        }
        chooseAwaited()
    }

    /// The oldest requests that fit into one batch.
    private var oldestBatch: Batch {
        var bytes = 0
        return Array(
            pending.prefix(Constitution.batchCountMax).prefix {
                bytes += $0.byteCount
                return bytes <= Constitution.batchBytesMax
            })
    }

    private mutating func chooseAwaited() {
        if awaited.isEmpty { awaited = oldestBatch.reduce(into: [:]) { $0[$1.client] = $1.number } }
    }

    /// Answers again the requests that are the last of their clients to have run.
    private func answer(_ requests: [SignedRequest], _ seat: Seat) {
        let replies = requests.compactMap { request in
            seat.executor.receipts[request.client].flatMap {
                $0.number == request.number ? (request.client, $0.request, $0.reply) : nil
            }
        }
        for answer in Answer.make(replies, sign: seat.sign) { seat.send(.answer(answer)) }
    }

    /// Frees the log before a checkpoint that an honest party has confirmed or denied. One interval stays, for parties that are a little behind.
    private mutating func stabilize(_ seat: Seat) {
        guard latest.certificate == nil, let own = ballots[.checkpoint, of: seat.place, at: 0]?.statement,
            own.sequence == latest.sequence
        else { return }
        let others = seat.rules.keys.indices.compactMap { ballots[.checkpoint, of: $0, at: 0]?.statement }
        if let certificate = ballots.certificate(for: own, by: seat.rules) {
            latest.certificate = certificate
            stable = latest
            divergence = nil
        } else if divergence != own.sequence,
            others.count(where: { $0.sequence == own.sequence && $0 != own }) > seat.rules.tolerance
        {
            stable = nil
            divergence = own.sequence
        } else {
            return
        }
        log = log.suffix(Int(executed - latest.sequence + seat.rules.checkpointInterval))
    }

    /// Forgets this party's votes, as a party without a disk would. Only the simulator calls it.
    package mutating func forgetVotes() {
        ballots = Ballots()
        proposals = [:]
        prepared = nil
    }
}
