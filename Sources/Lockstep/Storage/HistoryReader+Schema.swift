import LockstepLog

extension HistoryReader {
    /// Verifies the history like ``verify(_:)``, and throws if an actor could not load it.
    mutating func verify(for schema: ActorSchema, of group: GroupID) throws -> [LogError] {
        func refusal(_ reason: String) -> LockstepError {
            LockstepError(
                .schemaMismatch,
                "This release cannot read the log of \"\(group)\": \(reason). Nothing was changed. Run a release that can, or give the group another name."
            )
        }
        let stored = history.stored
        guard let former = stored.schema, former != schema else { return try verify() }
        if let difference = schema.difference(from: former, here: "this release", there: "the disk") {
            throw refusal(difference)
        }
        let methods = Dictionary(schema.methods.map { ($0.number, $0) }) { first, _ in first }
        let damage = try verify { record in
            try record.forEach { entry, position in
                guard entry.kind == .update, let header = CallHeader(entry.payload), header.method != 0,
                    methods[header.method] == nil
                else { return }
                let name =
                    former.methods.first { $0.number == header.method }?.name
                    ?? ActorSchema.text(ofNumber: header.method)
                throw refusal(
                    "it lacks the method \"\(name)\", which version \(position.version) calls behind the last snapshot")
            }
        }
        let level = max(
            stored.vote.level, try history.snapshots.last.map { try LoggedState(open($0)).header.level } ?? 1)
        guard level <= schema.level else {
            throw refusal("the log is of level \(level), and \(schema.type) is of level \(schema.level)")
        }
        return damage
    }
}
