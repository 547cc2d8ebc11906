/// Checks everything about a message that does not depend on a party's state: its signatures, its digests and its
/// certificates.
package final class Validator {
    /// The size of one generation of ``validRequests``: 16 full batches.
    private static let validRequestsMax = 16 * CommitteeParameters.batchCountMax
    /// The longest Merkle path of an answer, which bounds the hashing that a faulty party can cause. A full batch needs 10.
    private static let pathLengthMax = 16
    /// The size of a SHA-256 hash.
    private static let digestBytes = 32
    /// The bound of views and sequence numbers, which keeps arithmetic on a faulty party's numbers from overflowing.
    private static let numberLimit: UInt64 = 1 << 62

    private let parameters: CommitteeParameters
    /// The digests of recent valid requests, in two generations. A request comes from its client and again in a batch,
    /// and its signature is checked only once.
    private var validRequests: Set<Digest> = []
    private var olderValidRequests: Set<Digest> = []
    /// The last valid signature of a Merkle root from each party, which covers all answers of one batch.
    private var validRoots: [Int: Signed] = [:]

    package init(_ parameters: CommitteeParameters) { self.parameters = parameters }

    /// Returns true if a message is well formed, and all its signatures are valid.
    package func accepts(_ message: Message) -> Bool {
        switch message {
        case .request(let request):
            parameters.clients.contains(request.client) && isValid(request)
        case .answer(let answer):
            isValid(answer)
        case .proposal(let signed, let batch):
            isValidProposal(signed, of: batch)
        case .unlistedProposal:
            false  // Only `markingUnlisted` makes such a message.
        case .vote(let vote, let proposal):
            isValidVote(vote, accepting: proposal)
        case .viewChange(let change, let batch):
            isValid(change) && isPreparedBatch(batch, of: change)
        case .newView(let newView):
            isValid(newView)
        case .decision(let certificate, let batch):
            isValid(certificate, as: .commit) && certificate.statement.digest == batch.digest
        case .checkpoint(let certificate, let state):
            isValid(certificate, as: .checkpoint) && certificate.statement.digest == Executor.digest(ofState: state)
        case .evidence(let evidence):
            proves(evidence)
        case .status(let signed, let status):
            status.wishes.count == parameters.keys.count && signed.statement == status.statement
                && isValid(signed, as: .status)
        }
    }

    /// Turns a proposal with a client that this party does not list into an unlisted proposal. Returns any other message
    /// unchanged. An ``Agreement`` takes accepted messages in this form.
    package func markingUnlisted(_ message: Message) -> Message {
        guard case .proposal(let signed, let batch) = message, parameters.injectedBug != .listedClients else {
            return message
        }
        let listsAllClients = batch.allSatisfy { parameters.clients.contains($0.client) }
        return listsAllClients ? message : .unlistedProposal(signed, batch)
    }

    /// Returns true if one party has signed both statements of some evidence, and the statements contradict each other.
    func proves(_ evidence: Evidence) -> Bool {
        let first = evidence.first
        let second = evidence.second
        guard first.party == second.party, first.statement.contradicts(second.statement) else { return false }
        return isValid(first, as: first.statement.kind) && isValid(second, as: first.statement.kind)
    }

    // MARK: - The normal case

    private func isValid(_ request: SignedRequest) -> Bool {
        let digest = request.digest
        if validRequests.contains(digest) || olderValidRequests.contains(digest) { return true }
        guard request.number > 0,
            request.body.count <= CommitteeParameters.bodyBytesMax,
            verify(request.signature, of: request.statement, by: request.client)
        else { return false }

        if validRequests.count == Self.validRequestsMax {
            olderValidRequests = validRequests
            validRequests = []
        }
        validRequests.insert(digest)
        return true
    }

    private func isValidProposal(_ signed: Signed, of batch: Batch) -> Bool {
        guard isFromLeader(signed, as: .proposal) else { return false }
        let bytes = batch.reduce(0) { $0 + $1.byteCount }
        guard !batch.isEmpty,
            batch.count <= CommitteeParameters.batchCountMax,
            bytes <= CommitteeParameters.batchBytesMax
        else { return false }
        return batch.digest == signed.statement.digest && batch.allSatisfy { isValid($0) }
    }

    private func isValidVote(_ vote: Signed, accepting proposal: Signed?) -> Bool {
        let kind = vote.statement.kind
        guard [.prepare, .commit, .checkpoint, .wish].contains(kind), isValid(vote, as: kind) else { return false }
        guard let proposal else { return true }
        return isFromLeader(proposal, as: .proposal)
    }

    private func isValid(_ answer: Answer) -> Bool {
        guard answer.path.count <= Self.pathLengthMax,
            answer.path.allSatisfy({ $0.count == Self.digestBytes }),
            answer.root == answer.signed.statement.digest
        else { return false }
        if validRoots[answer.signed.party] == answer.signed { return true }
        guard isValid(answer.signed, as: .result) else { return false }
        validRoots[answer.signed.party] = answer.signed
        return true
    }

    // MARK: - The view change

    private func isValid(_ change: ViewChange) -> Bool {
        guard isValid(change.signed, as: .viewChange),
            change.signed.statement.digest == ViewChange.digest(ofPrepared: change.prepared)
        else { return false }
        if parameters.injectedBug == .certificates { return true }
        return provesLastExecuted(change) && provesPrepared(change)
    }

    private func provesLastExecuted(_ change: ViewChange) -> Bool {
        guard let proof = change.proof else { return change.lastExecuted == 0 }
        guard proof.statement.sequence == change.lastExecuted else { return false }
        return isValid(proof, as: .commit) || isValid(proof, as: .checkpoint)
    }

    /// Returns true if a view change reports no prepared batch, or has an earlier view's prepares for its next batch.
    private func provesPrepared(_ change: ViewChange) -> Bool {
        guard let prepares = change.prepared else { return true }
        return prepares.statement.sequence == change.lastExecuted + 1
            && prepares.statement.view < change.view
            && isValid(prepares, as: .prepare)
    }

    private func isPreparedBatch(_ batch: Batch, of change: ViewChange) -> Bool {
        guard let prepares = change.prepared else { return batch.isEmpty }
        return prepares.statement.digest == batch.digest
    }

    private func isValid(_ newView: NewView) -> Bool {
        let changes = newView.changes
        guard isFromLeader(newView.signed, as: .newView),
            newView.signed.statement.digest == NewView.digest(of: changes)
        else { return false }
        let senders = Set(changes.map(\.signed.party))
        guard senders.count == changes.count, senders.count >= parameters.threshold(of: .viewChange) else {
            return false
        }
        return changes.allSatisfy { $0.view == newView.view && isValid($0) }
    }

    // MARK: - Signatures

    private func isValid(_ certificate: Certificate, as kind: Statement.Kind) -> Bool {
        let count = certificate.signatures.count
        guard count >= parameters.threshold(of: kind), count <= parameters.keys.count else { return false }
        return certificate.signatures.allSatisfy { party, signature in
            isValid(Signed(certificate.statement, party: party, signature: signature), as: kind)
        }
    }

    private func isFromLeader(_ signed: Signed, as kind: Statement.Kind) -> Bool {
        signed.party == parameters.leader(of: signed.statement.view) && isValid(signed, as: kind)
    }

    private func isValid(_ signed: Signed, as kind: Statement.Kind) -> Bool {
        guard signed.statement.kind == kind, parameters.parties.contains(signed.party) else { return false }
        return verify(signed.signature, of: signed.statement, by: parameters.keys[signed.party])
    }

    private func verify(_ signature: [UInt8], of statement: Statement, by key: [UInt8]) -> Bool {
        guard statement.view < Self.numberLimit,
            statement.sequence < Self.numberLimit,
            statement.digest.count <= Self.digestBytes
        else { return false }
        if parameters.injectedBug == .signatures { return true }
        return parameters.verify(signature, parameters.text(of: statement), key)
    }
}
