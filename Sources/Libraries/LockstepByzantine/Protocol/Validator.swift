/// Checks everything about a message that does not depend on a party's state: its signatures, its digests and its certificates.
package final class Validator {
    private static let rememberedMax = 1 << 14

    private let rules: Constitution
    /// The digests of the latest valid requests, and of those before them. So a request is checked once, although it comes again in a batch.
    private var remembered: (latest: Set<Digest>, former: Set<Digest>) = ([], [])
    /// The last valid result of each party, which covers all answers of one batch.
    private var results: [Int: Signed] = [:]

    package init(_ rules: Constitution) { self.rules = rules }

    package func accepts(_ message: Message) -> Bool {
        switch message {
        case .request(let request):
            return rules.clients.contains(request.client) && accepts(request, digest: request.digest)
        case .unlistedProposal: return false
        case .answer(let answer):
            guard answer.path.count <= 16, answer.path.allSatisfy({ $0.count == 32 }),
                answer.root == answer.signed.statement.digest,
                results[answer.signed.party] == answer.signed || accepts(answer.signed, as: .result)
            else { return false }
            results[answer.signed.party] = answer.signed
            return true
        case .proposal(let signed, let batch):
            guard acceptsFromLeader(signed, as: .proposal), (1...Constitution.batchCountMax).contains(batch.count),
                batch.reduce(0, { $0 + $1.byteCount }) <= Constitution.batchBytesMax
            else { return false }
            return batch.digest == signed.statement.digest && batch.allSatisfy { accepts($0, digest: $0.digest) }
        case .vote(let signed, let proposal):
            return [.prepare, .commit, .checkpoint, .wish].contains(signed.statement.kind)
                && accepts(signed, as: signed.statement.kind)
                && proposal.map { acceptsFromLeader($0, as: .proposal) } != false
        case .viewChange(let change, let batch):
            return accepts(change) && change.prepared.map { $0.statement.digest == batch.digest } ?? batch.isEmpty
        case .newView(let newView):
            let statement = newView.signed.statement
            let changes = newView.changes
            return acceptsFromLeader(newView.signed, as: .newView) && statement.digest == NewView.digest(of: changes)
                && changes.count >= rules.threshold(of: .viewChange)
                && Set(changes.map(\.signed.party)).count == changes.count
                && changes.allSatisfy { $0.signed.statement.view == statement.view && accepts($0) }
        case .decision(let certificate, let batch):
            return accepts(certificate, as: .commit) && certificate.statement.digest == batch.digest
        case .checkpoint(let certificate, let state):
            return accepts(certificate, as: .checkpoint)
                && certificate.statement.digest == Executor.digest(ofState: state)
        case .evidence(let evidence): return proves(evidence)
        case .status(let signed, let status):
            return status.wishes.count == rules.keys.count && signed.statement == status.statement
                && accepts(signed, as: .status)
        }
    }

    /// Returns an accepted message in the form that an ``Agreement`` takes.
    package func markingUnlisted(_ message: Message) -> Message {
        guard case .proposal(let signed, let batch) = message, rules.flaw != .listedClients,
            batch.contains(where: { !rules.clients.contains($0.client) })
        else { return message }
        return .unlistedProposal(signed, batch)
    }

    func proves(_ evidence: Evidence) -> Bool {
        let first = evidence.first
        let second = evidence.second
        return first.party == second.party && first.statement.contradicts(second.statement)
            && accepts(first, as: first.statement.kind) && accepts(second, as: first.statement.kind)
    }

    private func verify(_ signature: [UInt8], of statement: Statement, by key: [UInt8]) -> Bool {
        // The bounds keep all arithmetic on a liar's numbers from overflowing.
        max(statement.view, statement.sequence) < 1 << 62 && statement.digest.count <= 32
            && (rules.flaw == .signatures || rules.verify(signature, rules.text(of: statement), key))
    }

    private func accepts(_ signed: Signed, as kind: Statement.Kind) -> Bool {
        signed.statement.kind == kind && rules.keys.indices.contains(signed.party)
            && verify(signed.signature, of: signed.statement, by: rules.keys[signed.party])
    }

    private func acceptsFromLeader(_ signed: Signed, as kind: Statement.Kind) -> Bool {
        signed.party == rules.leader(of: signed.statement.view) && accepts(signed, as: kind)
    }

    private func accepts(_ request: SignedRequest, digest: Digest) -> Bool {
        if remembered.latest.contains(digest) || remembered.former.contains(digest) { return true }
        guard request.number > 0,
            request.body.count <= Constitution.bodyBytesMax,
            verify(request.signature, of: request.statement, by: request.client)
        else { return false }
        if remembered.latest.count == Self.rememberedMax { remembered = ([], remembered.latest) }
        remembered.latest.insert(digest)
        return true
    }

    private func accepts(_ certificate: Certificate, as kind: Statement.Kind) -> Bool {
        (rules.threshold(of: kind)...rules.keys.count).contains(certificate.signatures.count)
            && certificate.signatures.allSatisfy {
                accepts(Signed(certificate.statement, party: $0, signature: $1), as: kind)
            }
    }

    private func accepts(_ change: ViewChange) -> Bool {
        let statement = change.signed.statement
        guard accepts(change.signed, as: .viewChange),
            statement.digest == ViewChange.digest(ofPrepared: change.prepared)
        else { return false }
        guard rules.flaw != .certificates else { return true }
        let isProven = change.proof.map { proof in
            proof.statement.sequence == statement.sequence
                && (accepts(proof, as: .commit) || accepts(proof, as: .checkpoint))
        }
        let isPrepared = change.prepared.map { prepared in
            prepared.statement.sequence == statement.sequence + 1 && prepared.statement.view < statement.view
                && accepts(prepared, as: .prepare)
        }
        return isProven ?? (statement.sequence == 0) && isPrepared != false
    }
}
