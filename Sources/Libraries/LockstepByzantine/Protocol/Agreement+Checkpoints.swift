// A checkpoint is the machine's encoded state. It is stable once f + 1 parties have signed its digest. A stable
// checkpoint replaces the log before it, and brings a party that is far behind up to date.
extension Agreement {
    /// The bytes of state that a checkpoint may encode for each byte of batches since the previous checkpoint.
    private static let stateBytesPerBatchByte = 8

    /// Brings the machine to the last executed batch, after a restart or a transfer of the actor's state.
    package func restore(_ executor: Executor) throws {
        guard executor.sequence != lastExecuted else { return }
        try executor.load(latestCheckpoint.state, at: latestCheckpoint.sequence)
        for decision in log.suffix(Int(lastExecuted - latestCheckpoint.sequence)) {
            executor.execute(decision.batch)
        }
    }

    /// Takes a checkpoint after the last executed batch if one is due, and sends its digest to all parties.
    mutating func takeCheckpointIfDue(_ context: PartyContext) {
        guard isCheckpointDue(context) else { return }
        // A machine that cannot be encoded has no checkpoint, and the party keeps its whole log instead.
        guard let state = try? context.executor.encoded() else { return }
        latestCheckpoint = Checkpoint(sequence: lastExecuted, state: state, weight: context.executor.weight)
        broadcastVote(Statement(.checkpoint, sequence: lastExecuted, digest: Executor.digest(ofState: state)), context)
    }

    /// Returns true at a multiple of the checkpoint interval, if enough bytes of batches were executed.
    ///
    /// A large machine has its checkpoints less often, so that their cost for each request stays the same.
    private func isCheckpointDue(_ context: PartyContext) -> Bool {
        guard lastExecuted.isMultiple(of: context.parameters.checkpointInterval) else { return false }
        // The spacing is the least power of two above `leastSpacing`: 1024 for 1000. So the parties keep choosing the
        // same batches, even if the sizes of their states have differed.
        let leastSpacing = latestCheckpoint.state.count / Self.stateBytesPerBatchByte
        let spacing = 1 << (Int.bitWidth - leastSpacing.leadingZeroBitCount)
        // A weight is the approximate bytes of all batches so far.
        let hasPassedMultipleOfSpacing = context.executor.weight / spacing > latestCheckpoint.weight / spacing
        return hasPassedMultipleOfSpacing
    }

    /// Settles the latest checkpoint once an honest party has confirmed or contradicted it, and shortens the log.
    mutating func stabilizeCheckpoint(_ context: PartyContext) {
        guard latestCheckpoint.certificate == nil,
            let own = votes.latest(.checkpoint, of: context.index)?.statement,
            own.sequence == latestCheckpoint.sequence
        else { return }

        if let certificate = votes.certificate(for: own, context.parameters) {
            latestCheckpoint.certificate = certificate
            stableCheckpoint = latestCheckpoint
            divergedAt = nil
            truncateLog(context)
        } else if divergedAt != own.sequence, honestPartyContradicts(own, context) {
            stableCheckpoint = nil
            divergedAt = own.sequence
            truncateLog(context)
        }
    }

    /// Returns true if f + 1 parties have signed another state for the sequence number of a checkpoint.
    private func honestPartyContradicts(_ checkpoint: Statement, _ context: PartyContext) -> Bool {
        let statements = votes.all(.checkpoint, at: checkpoint.sequence, context.parameters).map(\.statement)
        let dissenters = statements.count { $0.sequence == checkpoint.sequence && $0 != checkpoint }
        return dissenters >= context.parameters.weakQuorum
    }

    /// Frees the log before the latest checkpoint, except for one interval, which serves parties that are a little behind.
    private mutating func truncateLog(_ context: PartyContext) {
        let batchesSinceCheckpoint = lastExecuted - latestCheckpoint.sequence
        log = log.suffix(Int(batchesSinceCheckpoint + context.parameters.checkpointInterval))
    }

    /// Replaces the machine by another party's stable checkpoint, if that checkpoint is ahead of this party.
    mutating func loadCheckpoint(_ state: [UInt8], provenBy certificate: Certificate, _ context: PartyContext) {
        let sequence = certificate.statement.sequence
        guard sequence > lastExecuted else { return }
        do {
            try context.executor.load(state, at: sequence)
        } catch {
            // A party that cannot decode the state stays behind, and signs no answer for the requests that it has missed.
            return
        }
        latestCheckpoint = Checkpoint(
            sequence: sequence, state: state, weight: context.executor.weight, certificate: certificate)
        stableCheckpoint = latestCheckpoint
        log = []
        divergedAt = nil
        advance(to: certificate, context)
    }
}
