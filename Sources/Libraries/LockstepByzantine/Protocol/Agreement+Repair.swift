// Any message may be lost. Each party tells the others its status at every tick, and they send it what it lacks. None of that changes a
// party's state, so an idle party writes nothing to its disk.
extension Agreement {
    /// The most bytes of decided batches in the repair for one status.
    private static let repairBytesMax = 4 << 20

    /// - Parameter former: The number of the last batch that had run at the last status.
    package func status(after former: UInt64, _ seat: Seat) -> Message {
        let status = Status(
            view: view, isActive: isActive, executed: executed, hasProposal: proposals[executed + 1] != nil,
            stable: divergence ?? stable?.sequence ?? 0, wishes: seat.rules.keys.indices.map(wish),
            convicted: evidence.keys.reduce(0) { $0 | 1 << UInt64($1) }, isMoving: executed > former)
        return .status(seat.sign(status.statement), status)
    }

    /// Returns the messages that a party lacks.
    package func repair(for party: Int, with status: Status, _ seat: Seat) -> [Message] {
        var messages: [Message] = evidence.keys.sorted().filter { status.convicted >> UInt64($0) & 1 == 0 }.compactMap {
            evidence[$0]
        }
        .map(Message.evidence)
        func repeatVote(_ signed: Signed?, accepting proposal: Signed? = nil) {
            if let signed { messages.append(.vote(signed, proposal: proposal)) }
        }
        if wish(of: seat.place) > max(status.view, status.wishes[seat.place]) {
            repeatVote(ballots[.wish, of: seat.place, at: 0])
        }
        if latest.sequence > status.stable { repeatVote(ballots[.checkpoint, of: seat.place, at: 0]) }
        if status.view < view || status.view == view && !status.isActive {
            if let newView {
                messages.append(.newView(newView))
            } else if party == seat.rules.leader(of: view), let report = reports[seat.place] {
                messages.append(.viewChange(report.change, report.batch))
            }
        }
        guard !status.isMoving || status.executed + 2 < executed else { return messages }
        if status.executed < executed, seat.rules.flaw != .catchUp { messages += history(after: status.executed) }
        guard status.executed == executed, status.view == view, let proposal = proposals[executed + 1] else {
            return messages
        }
        if !status.hasProposal { messages.append(.proposal(proposal.signed, proposal.batch)) }
        repeatVote(ownVote(.prepare, seat), accepting: proposal.signed)
        repeatVote(ownVote(.commit, seat))
        return messages
    }

    /// Returns the decided batches after a sequence number, or the stable checkpoint if the log no longer has them.
    private func history(after sequence: UInt64) -> [Message] {
        guard executed - sequence <= log.count else {
            return stable.flatMap { stable in stable.certificate.map { [.checkpoint($0, stable.state)] } } ?? []
        }
        var bytes = 0
        return log.suffix(Int(executed - sequence)).prefix { decision in
            defer { bytes += decision.batch.weight }
            return bytes < Self.repairBytesMax
        }.map { .decision($0.certificate, $0.batch) }
    }
}
