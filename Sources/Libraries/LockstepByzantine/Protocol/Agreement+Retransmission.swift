// Any message may be lost. So each party broadcasts its status at every tick, and the other parties send it the messages
// that it lacks. Neither changes a party's state, so an idle party writes nothing to its disk.
extension Agreement {
    /// The bytes of decided batches after which the answer to one status ends. It is a quarter of the bytes that the
    /// receiver's ``Inbox`` takes from one party.
    private static let catchUpBytesMax = 4 << 20

    /// Returns this party's signed status.
    ///
    /// - Parameter previouslyExecuted: The value of ``lastExecuted`` in this party's previous status.
    package func status(after previouslyExecuted: UInt64, _ context: PartyContext) -> Message {
        let status = Status(
            view: view,
            isActive: isViewActive,
            executed: lastExecuted,
            hasProposal: proposals[nextSequence] != nil,
            stable: divergedAt ?? stableCheckpoint?.sequence ?? 0,
            wishes: context.parameters.parties.map(wishedView),
            convicted: Status.bits(of: evidence.keys),
            isMoving: lastExecuted > previouslyExecuted)
        return .status(context.sign(status.statement), status)
    }

    /// Returns the messages that another party lacks, according to its status.
    package func retransmissions(to party: Int, with status: Status, _ context: PartyContext) -> [Message] {
        var messages = missingEvidence(status, context)
        messages += missingWishAndCheckpoint(status, context)
        messages += missingViewMessages(of: party, status, context)

        // The batches that such a party lacks are probably on their way.
        let isKeepingUp = status.isMoving && status.isNearlyUpToDate(with: lastExecuted)
        if isKeepingUp { return messages }

        if status.executed < lastExecuted, context.injectedBug != .catchUp {
            messages += decisions(after: status.executed)
        }
        if status.executed == lastExecuted, status.view == view {
            messages += messagesOfBatchInFlight(status, context)
        }
        return messages
    }

    private func missingEvidence(_ status: Status, _ context: PartyContext) -> [Message] {
        context.parameters.parties
            .filter { !status.hasEvidence(against: $0) }
            .compactMap { evidence[$0] }
            .map(Message.evidence)
    }

    private func missingWishAndCheckpoint(_ status: Status, _ context: PartyContext) -> [Message] {
        var messages: [Message] = []
        let knownView = max(status.view, status.wishes[context.index])
        if let wish = votes.latest(.wish, of: context.index), wish.statement.view > knownView {
            messages.append(.vote(wish, proposal: nil))
        }
        if latestCheckpoint.sequence > status.stable, let checkpoint = votes.latest(.checkpoint, of: context.index) {
            messages.append(.vote(checkpoint, proposal: nil))
        }
        return messages
    }

    /// Returns the message that helps a party to begin the current view, unless the party has begun that view.
    private func missingViewMessages(of party: Int, _ status: Status, _ context: PartyContext) -> [Message] {
        let awaitsNewView = status.view == view && !status.isActive
        guard status.view < view || awaitsNewView else { return [] }
        if let newView { return [.newView(newView)] }
        guard party == context.parameters.leader(of: view), let own = viewChanges[context.index] else { return [] }
        return [.viewChange(own.change, own.batch)]
    }

    /// Returns the proposal of the next batch if the other party lacks it, and this party's votes for that batch.
    private func messagesOfBatchInFlight(_ status: Status, _ context: PartyContext) -> [Message] {
        guard let proposal = proposals[nextSequence] else { return [] }
        var messages: [Message] = []
        if !status.hasProposal { messages.append(.proposal(proposal.signed, proposal.batch)) }
        if let prepare = ownVote(.prepare, context) { messages.append(.vote(prepare, proposal: proposal.signed)) }
        if let commit = ownVote(.commit, context) { messages.append(.vote(commit, proposal: nil)) }
        return messages
    }

    /// Returns the decided batches after a sequence number, or the stable checkpoint if the log no longer has them.
    private func decisions(after sequence: UInt64) -> [Message] {
        let missingCount = lastExecuted - sequence
        guard missingCount <= log.count else {
            guard let stableCheckpoint, let certificate = stableCheckpoint.certificate else { return [] }
            return [.checkpoint(certificate, stableCheckpoint.state)]
        }
        var messages: [Message] = []
        var bytes = 0
        for decision in log.suffix(Int(missingCount)) {
            if bytes >= Self.catchUpBytesMax { break }
            messages.append(.decision(decision.certificate, decision.batch))
            bytes += decision.batch.weight
        }
        return messages
    }
}
