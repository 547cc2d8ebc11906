extension Agreement {
    /// An invariant that a party's state does not meet.
    package struct BrokenInvariant: Error, Equatable, CustomStringConvertible {
        /// The invariant, as a sentence.
        package let description: String
    }

    /// Throws the first invariant that is broken. Tests and the simulator call this method after every step.
    ///
    /// A running party does not call it: a trap in an update would end all replicas of the party.
    package func checkInvariants(_ context: PartyContext) throws(BrokenInvariant) {
        try checkLog(context)
        try checkCheckpoints()
        try checkView(context)
        try checkBatchInFlight(context)
        try checkRequests(context)
    }

    private func require(_ condition: Bool, _ invariant: String) throws(BrokenInvariant) {
        if !condition { throw BrokenInvariant(description: invariant) }
    }

    private func checkLog(_ context: PartyContext) throws(BrokenInvariant) {
        try require(context.executor.sequence == lastExecuted, "The machine is at the last executed batch.")
        let provenSequence = lastExecutedProof?.statement.sequence ?? 0
        try require(provenSequence == lastExecuted, "The last executed batch has a proof.")
        try require(log.count <= lastExecuted, "The log has only executed batches.")
        for (age, decision) in log.reversed().enumerated() {
            let statement = decision.certificate.statement
            try require(statement.sequence == lastExecuted - UInt64(age), "The log has no gap up to the last batch.")
            try require(
                statement.kind == .commit && decision.certificate.signatures.count >= context.parameters.quorum,
                "Each batch in the log has a quorum of commits.")
        }
    }

    private func checkCheckpoints() throws(BrokenInvariant) {
        try require(latestCheckpoint.sequence <= lastExecuted, "The latest checkpoint is of an executed batch.")
        try require(
            lastExecuted - latestCheckpoint.sequence <= log.count,
            "The latest checkpoint and the log can restore the machine.")
        guard let stable = stableCheckpoint else { return }
        try require(stable.sequence <= latestCheckpoint.sequence, "The stable checkpoint is not after the latest.")
        try require(stable.certificate?.statement.sequence == stable.sequence, "The stable checkpoint has its proof.")
        try require(divergedAt == nil, "A party that has diverged offers no checkpoint to other parties.")
    }

    private func checkView(_ context: PartyContext) throws(BrokenInvariant) {
        try require(lastViewWithProgress <= view, "The last view with progress is not in the future.")
        if let newView {
            try require(newView.view == view, "The new-view message is that of the current view.")
        }
        for (party, proof) in evidence {
            try require(
                proof.first.party == party && proof.first.statement.contradicts(proof.second.statement),
                "The evidence against a party is a contradiction that this party has signed.")
        }
    }

    private func checkBatchInFlight(_ context: PartyContext) throws(BrokenInvariant) {
        for (sequence, proposal) in proposals {
            let statement = proposal.signed.statement
            try require(
                statement.view == view && proposal.signed.party == context.parameters.leader(of: view),
                "Each proposal is from the leader of the current view.")
            try require(
                statement.sequence == sequence && isInWindow(sequence, context),
                "Each proposal is between the water marks.")
        }
        if let prepare = ownVote(.prepare, context)?.statement {
            try require(
                prepare.digest == proposals[nextSequence]?.digest, "The party's prepare is for the accepted proposal.")
            try require(viewAllowsBatch(prepare.digest, context), "The party's prepare respects earlier views.")
        }
        if let commit = ownVote(.commit, context)?.statement {
            let prepare = Statement(.prepare, view: view, sequence: nextSequence, digest: commit.digest)
            try require(prepared?.certificate.statement == prepare, "The party's commit has a prepared certificate.")
        }
        if let prepared {
            let statement = prepared.certificate.statement
            try require(
                statement.sequence == nextSequence && statement.view <= view,
                "The prepared certificate is for the next batch, and not from a later view.")
            try require(
                prepared.certificate.signatures.count >= context.parameters.quorum,
                "The prepared certificate has a quorum of prepares.")
            try require(prepared.batch.digest == statement.digest, "The party has the batch that it has prepared.")
        }
    }

    private func checkRequests(_ context: PartyContext) throws(BrokenInvariant) {
        var pendingNumbers: [[UInt8]: UInt64] = [:]
        for request in pendingRequests {
            try require(pendingNumbers[request.client] == nil, "Each client has at most one pending request.")
            try require(
                !context.executor.hasExecuted(request.number, of: request.client),
                "No pending request has been executed.")
            pendingNumbers[request.client] = request.number
        }
        for (client, number) in timedRequests {
            try require(
                number <= pendingNumbers[client, default: 0], "The timer runs only for clients with a pending request.")
        }
        try require(pendingRequests.isEmpty || !timedRequests.isEmpty, "The timer runs while a request is pending.")
    }
}
