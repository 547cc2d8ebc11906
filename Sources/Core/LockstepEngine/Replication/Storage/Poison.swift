import LockstepLog

/// An entry after the last snapshot that crashes the process that runs it.
package struct Poison: Sendable {
    package private(set) var entry: LogEntryID
    package let version: UInt64
    /// The name of the method in quotes, or a phrase for an entry that calls none.
    package let method: String

    /// Finds an entry that a replica would run when it is loaded, by the position behind it. It blocks.
    init?(in reader: HistoryReader, where matches: (LogPosition) -> Bool) throws {
        guard let snapshot = reader.history.snapshots.last else { return nil }
        var found: (position: LogPosition, method: String)?
        try reader.forEachRecord(from: snapshot.position.index) { record in
            record.forEach { entry, position in
                guard entry.kind != .view, matches(position) else { return }
                found = (position, entry.method(in: reader.history.stored.schema))
            }
        }
        guard let found else { return nil }
        entry = LogEntryID(before: found.position)
        version = found.position.version
        method = found.method
    }

    /// Finds the entry in which a build has crashed, if loading a history would run that entry again. It blocks.
    init?(notedIn note: CrashNote, of reader: HistoryReader) throws {
        guard let crash = note.read(), crash.isOfThisBuild, !reader.history.skips.avoids(crash.entry) else {
            return nil
        }
        try self.init(in: reader) { LogEntryID(before: $0) == crash.entry.whole }
        entry = crash.entry
    }

    /// Records in the directory of an ended node that the group's next recovery skips a version. It blocks.
    @discardableResult
    package static func skip(version: UInt64, of group: String, on disk: any Disk) throws -> Poison {
        func refusal(_ reason: String) -> LockstepError {
            LockstepError(
                .invalidConfiguration,
                "Version \(version) of \"\(group)\" cannot be skipped in \"\(disk.path)\": \(reason).")
        }
        // Locking would create a missing directory.
        _ = try disk.list()
        let store = try LogStore.open(disk, .write)
        defer { store.close() }
        var reader = store.reader(of: group)
        guard let snapshot = reader.history.snapshots.last?.position.version else {
            throw refusal("it has no such group. See `lockstep log describe`")
        }
        guard version > snapshot else {
            throw refusal("the snapshot of version \(snapshot) is past it. Name a later version")
        }
        _ = try reader.verify()
        guard let poison = try Poison(in: reader, where: { $0.version == version }) else {
            throw refusal("the log ends at version \(reader.history.end.version). Name the directory of another member")
        }
        let skipped = reader.history.stored.skipped.union([poison.entry])
        guard skipped.count <= LogSkips.countMax else {
            throw refusal(
                "the group has \(LogSkips.countMax) skipped updates, which is the limit. Fix the method, and see `lockstep log allow-release`"
            )
        }
        try store.apply([(group, { @Sendable in $0.stored.skip(only: skipped) })])
        return poison
    }
}

extension LogEntry {
    /// Returns the method that the entry runs, for messages.
    func method(in schema: ActorSchema?) -> String {
        guard kind == .update else { return "\"viewChanged(_:)\"" }
        guard let number = CallHeader(payload)?.method, number != 0 else { return "an event of an effect or a session" }
        return schema.quotedName(of: number)
    }
}

extension ActorSchema? {
    /// Returns the name of a method in quotes, or its number if the name is not known.
    func quotedName(of number: UInt32) -> String {
        "\"\(self?.method(numbered: number)?.name ?? ActorSchema.text(ofNumber: number))\""
    }
}
