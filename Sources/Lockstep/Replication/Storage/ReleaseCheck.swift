import LockstepLog

/// Checks that this release can load a history that another one has written.
struct ReleaseCheck {
    private let group: GroupID
    private let schema: ActorSchema
    private let stored: StoredGroup
    private let methods: [UInt32: ActorSchema.Method]
    private var parts = LoggedParts()

    init(_ schema: ActorSchema, of group: GroupID, against stored: StoredGroup) {
        (self.schema, self.group, self.stored) = (schema, group, stored)
        methods = Dictionary(schema.methods.map { ($0.number, $0) }) { first, _ in first }
    }

    /// Verifies a history, and returns its damage. It blocks.
    ///
    /// - Parameter decode: Reads a snapshot into an instance that is dropped. A migration that failed only after the recovery had raised
    ///   the group's level would lock both releases out.
    mutating func verify(_ reader: inout HistoryReader, decode: (LoggedState) throws -> Void) throws -> [LogError] {
        if let former = stored.schema,
            let difference = schema.difference(from: former, here: "this release", there: "the disk")
        {
            throw refusal(difference)
        }
        try check(level: stored.vote.level)
        let damage = try reader.verify()
        guard let snapshot = reader.history.snapshots.last else { return damage }
        parts = try LoggedParts(after: snapshot, in: reader)
        try reader.forEachRecord(from: snapshot.position.index) { record in
            guard let flaw = flaw(of: record) else { return }
            throw refusal(
                "\(flaw), behind the last snapshot; `group.takeSnapshot()` in the former release writes a later one")
        }
        let state = try LoggedState(snapshot, in: reader)
        try check(level: state.header.level)
        do {
            try decode(state)
        } catch let error as LockstepError where error.code == .decodingFailed {
            throw refusal("it cannot decode the snapshot of version \(snapshot.position.version) (\(error.message))")
        }
        return damage
    }

    /// Prepares for the entries that follow a history, whose last call may still lack parts. It blocks.
    mutating func begin(after reader: HistoryReader) throws {
        guard let snapshot = reader.history.snapshots.last else { return }
        parts = try LoggedParts(after: snapshot, in: reader)
        try reader.forEachRecord(from: snapshot.position.index) { record in
            record.forEach { entry, position in parts.withWhole(of: entry, at: position) { _ in () } }
        }
    }

    /// Throws if this release cannot run the entries that another member sends.
    mutating func check(received record: LogRecord) throws {
        guard let flaw = flaw(of: record) else { return }
        throw LockstepError(
            .schemaMismatch,
            """
            This release cannot catch up on "\(group)": \(flaw). Catch up with the release of the other members, and call \
            `group.takeSnapshot()` on all members before the upgrade.
            """)
    }

    private func check(level: Int) throws {
        guard level > schema.level else { return }
        throw refusal("the log is of level \(level), and \(schema.type) is of level \(schema.level)")
    }

    private mutating func flaw(of record: LogRecord) -> String? {
        var first: String?
        record.forEach { entry, position in
            guard first == nil, !stored.skipped.contains(LogEntryID(before: position)),
                let flaw = flaw(of: entry, at: position)
            else { return }
            first = "\(flaw), which version \(position.version) calls"
        }
        return first
    }

    private mutating func flaw(of entry: LogEntry, at position: LogPosition) -> String? {
        let former = stored.schema
        if entry.kind == .notifiedView, !schema.isViewAware { return "it lacks the method \(entry.method(in: former))" }
        return parts.withWhole(of: entry, at: position) { [methods] in Self.flaw(of: $0, from: former, among: methods) }
    }

    private static func flaw(
        of message: UnsafeRawBufferPointer, from former: ActorSchema?, among methods: [UInt32: ActorSchema.Method]
    ) -> String? {
        guard let header = CallHeader(message), header.kind.isUpdate, header.method != 0 else { return nil }
        return header.firstFlaw(in: message) { number, arguments in
            guard let method = methods[number] else { return "it lacks the method \(former.quotedName(of: number))" }
            // The message of a timer omits arguments that exceed its size.
            if header.kind == .timer, arguments.isEmpty { return nil }
            do {
                try method.parameters.check(arguments)
                return nil
            } catch {
                return "it cannot decode the arguments (\(error)) of \(former.quotedName(of: number))"
            }
        }
    }

    private func refusal(_ reason: String) -> LockstepError {
        LockstepError(
            .schemaMismatch,
            "This release cannot read the log of \"\(group)\": \(reason). Nothing was changed. Run a release that can, or give the group another name."
        )
    }
}
