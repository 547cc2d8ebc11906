import LockstepLog

extension VoteSummary {
    /// Returns the votes of a directory, as many as fit into half a message.
    package static func all(in manifest: Manifest) -> [VoteSummary] {
        let votes = manifest.groups.compactMap { group, history -> VoteSummary? in
            let stored = history.stored
            guard let last = stored.vote.sets.last?.id else { return nil }
            return VoteSummary(
                group: group, term: last.term, view: last.view,
                voterSets: stored.vote.sets.map { $0.voters.values.sorted() }, acceptsLoss: stored.acceptsLoss)
        }.sorted { $0.group < $1.group }
        var room = ControlLimit.payloadBytesMax / 2
        return (votes.filter(\.acceptsLoss) + votes.filter { !$0.acceptsLoss }).prefix { vote in
            room -= WireWriter.bytes(ofPlain: vote).count
            return room >= 0
        }
    }
}
