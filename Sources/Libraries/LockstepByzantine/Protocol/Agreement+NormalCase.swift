// PBFT's normal case, which takes one batch through three phases and then executes it:
//
// 1. Pre-prepare. The leader proposes a batch for the next sequence number.
// 2. Prepare. Each party, the leader too, votes for the first proposal that it has for that number. An honest party
//    votes once, so only one batch can get a quorum of prepares in a view.
// 3. Commit. A party with a quorum of prepares keeps them as its prepared certificate, and votes again.
// 4. A quorum of commits decides the batch. Every later view then hears of the batch from some honest party.
//
// `step` tries these actions again and again. Each action returns true if its conditions were met, and it has acted.
extension Agreement {
    // MARK: - 1. Pre-prepare

    /// Proposes the next batch, if this party leads the view and no batch is in flight.
    mutating func sendProposal(_ context: PartyContext) -> Bool {
        guard context.leads(view), isViewActive, proposals[nextSequence] == nil else { return false }
        // An earlier view may have decided a batch for this sequence number. The leader must then propose that batch.
        let batch =
            switch nextBatchRule {
            case .reproposal: batchToRepropose
            case .anyBatch, .awaitingNewView, .alreadyDecided: oldestRequests
            }
        guard !batch.isEmpty else { return false }
        let digest = batch.digest
        guard viewAllowsBatch(digest, context) else { return false }

        let signed = context.sign(Statement(.proposal, view: view, sequence: nextSequence, digest: digest))
        proposals[nextSequence] = Proposal(signed: signed, batch: batch)
        context.broadcast(.proposal(signed, batch))
        return true
    }

    /// Accepts the leader's first proposal for a sequence number. The leader may be some batches ahead of this party.
    mutating func receive(_ proposal: Proposal, _ context: PartyContext) {
        record(proposal.signed, context)
        let statement = proposal.signed.statement
        guard statement.view == view, isInWindow(statement.sequence, context) else { return }
        let isFirst = proposals[statement.sequence] == nil
        // An injected bug is named after the rule that the simulator takes out.
        let ignoresOnePrepareRule = context.injectedBug == .onePrepare
        guard isFirst || ignoresOnePrepareRule else { return }
        proposals[statement.sequence] = proposal
    }

    /// Returns true if a sequence number lies between the paper's low and high water marks.
    func isInWindow(_ sequence: UInt64, _ context: PartyContext) -> Bool {
        sequence > lastExecuted && sequence <= lastExecuted + context.parameters.window
    }

    // MARK: - 2. Prepare

    /// Votes for the proposal of the next batch, once in each view.
    mutating func sendPrepare(_ context: PartyContext) -> Bool {
        guard let proposal = proposals[nextSequence], viewAllowsBatch(proposal.digest, context) else { return false }
        if context.injectedBug == .onePrepare { forgetOwnPrepare(unlessFor: proposal, context) }
        guard ownVote(.prepare, context) == nil else { return false }

        let prepare = Statement(.prepare, view: view, sequence: nextSequence, digest: proposal.digest)
        // The parties update their lists of clients one at a time. So a party also accepts a client that it does not
        // list itself, once an honest party has accepted that client.
        guard proposal.isListed || hasHonestSupporter(prepare, context) else { return false }
        broadcastVote(prepare, accepting: proposal.signed, context)
        return true
    }

    /// Returns true if at least one honest party has voted for the batch of a prepare, in this view or an earlier view.
    private func hasHonestSupporter(_ prepare: Statement, _ context: PartyContext) -> Bool {
        let wasPreparedEarlier = newView?.certificateToRepropose?.statement.digest == prepare.digest
        if wasPreparedEarlier { return true }
        return votes.signatures(of: prepare, context.parameters).count >= context.parameters.weakQuorum
    }

    // MARK: - 3. Commit

    /// Sends a commit, once a quorum has sent the same prepare as this party. The paper calls the batch *prepared* then.
    mutating func sendCommit(_ context: PartyContext) -> Bool {
        let hasSentCommit = ownVote(.commit, context) != nil
        guard !hasSentCommit else { return false }
        guard let prepare = ownVote(.prepare, context)?.statement,
            let proposal = proposals[nextSequence],
            let prepares = votes.certificate(for: prepare, context.parameters)
        else { return false }

        // A view change reports this certificate, so that the next leader proposes the same batch again.
        prepared = CertifiedBatch(certificate: prepares, batch: proposal.batch)
        broadcastVote(Statement(.commit, view: view, sequence: nextSequence, digest: prepare.digest), context)
        return true
    }

    // MARK: - 4. Execution

    /// Executes the next batch, once this party has both a quorum of commits and the batch that they name.
    mutating func executeCommittedBatch(_ context: PartyContext) -> Bool {
        for commits in commitCertificates(context) {
            guard let batch = knownBatch(withDigest: commits.statement.digest) else { continue }
            execute(CertifiedBatch(certificate: commits, batch: batch), context)
            return true
        }
        return false
    }

    /// Returns the quorums of commits for the next sequence number.
    ///
    /// The commits of one quorum are all from the same view. That view may be earlier than the current view, because a
    /// decision is final.
    private func commitCertificates(_ context: PartyContext) -> [Certificate] {
        // A faulty party may have withheld its commit, and shown the whole quorum only in its view-change message.
        let proofs = newView?.changes.compactMap(\.proof) ?? []
        let fromViewChange = proofs.filter { $0.statement.kind == .commit && $0.statement.sequence == nextSequence }

        let commits = votes.all(.commit, at: nextSequence, context.parameters)
        let fromVotes = commits.compactMap { votes.certificate(for: $0.statement, context.parameters) }
        return fromViewChange + fromVotes
    }

    /// Returns the requests of the next batch, which a commit names only by their digest; nil if this party lacks them.
    private func knownBatch(withDigest digest: Digest) -> Batch? {
        if let proposal = proposals[nextSequence], proposal.digest == digest { return proposal.batch }
        if let prepared, prepared.certificate.statement.digest == digest { return prepared.batch }
        return nil
    }

    /// Applies a decided batch to the machine, and answers its clients.
    mutating func execute(_ decision: CertifiedBatch, _ context: PartyContext) {
        let replies = context.executor.execute(decision.batch)
        context.answer(replies)
        log.append(decision)
        moveServedClientsToBack(after: decision.batch)
        advance(to: decision.certificate, context)
        takeCheckpointIfDue(context)
    }

    /// Makes the sequence number of a certificate the last executed number, and forgets the work up to that number.
    mutating func advance(to proof: Certificate, _ context: PartyContext) {
        let sequence = proof.statement.sequence
        lastExecuted = sequence
        lastExecutedProof = proof
        prepared = nil
        proposals = proposals.filter { $0.key > sequence }
        votes.forget(before: sequence, within: context.parameters.window)
        forgetExecutedRequests(context)
    }

    // MARK: - This party's votes

    /// Returns the prepare or the commit that this party has sent for the next batch in the current view.
    func ownVote(_ kind: Statement.Kind, _ context: PartyContext) -> Signed? {
        guard let vote = votes[kind, of: context.index, at: nextSequence], vote.statement.view == view else {
            return nil
        }
        return vote
    }

    /// Lets this party vote for a second proposal, which is the injected bug ``ByzantineBug/onePrepare``.
    private mutating func forgetOwnPrepare(unlessFor proposal: Proposal, _ context: PartyContext) {
        guard let prepare = ownVote(.prepare, context), prepare.statement.digest != proposal.digest else { return }
        votes.remove(.prepare, of: context.index, at: nextSequence)
    }
}
