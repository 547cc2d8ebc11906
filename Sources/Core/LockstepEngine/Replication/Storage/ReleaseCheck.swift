import LockstepLog

/// Checks that this release can load a history that another one has written.
package struct ReleaseCheck {
    private let group: GroupID
    private let schema: ActorSchema
    private let stored: StoredGroup
    private let calls: CallCheck
    private var parts = LoggedParts()
    /// The last snapshot, if a release of a higher level has written it while the group was still at this release's level.
    private(set) var snapshotOfLaterLevel: Snapshot?

    package init(_ calls: CallCheck, of group: GroupID, against stored: StoredGroup) {
        self.calls = calls
        self.group = group
        self.stored = stored
        schema = calls.schema
    }

    /// Verifies a history, and returns its damage. It blocks.
    ///
    /// - Parameter decode: Reads a snapshot into an instance that is dropped. A migration that failed only after the recovery had raised
    ///   the group's level would lock both releases out.
    package mutating func verify(
        _ reader: inout HistoryReader, for build: UInt64, decode: (LoggedState) throws -> Void
    ) throws -> [LogError] {
        if let former = stored.schema,
            let difference = schema.difference(fromDisk: former)
        {
            throw refusal(difference)
        }
        try check(level: stored.vote.level)
        let damage = try reader.verify()
        guard let snapshot = reader.history.snapshots.last else { return damage }
        var state = try LoggedState(snapshot, in: reader)
        guard state.header.level <= schema.level else {
            snapshotOfLaterLevel = snapshot
            return damage
        }
        // Otherwise the state comes from another member, and these entries never run here.
        if reader.history.mayBeLoaded(by: build) {
            parts = try LoggedParts(after: snapshot, in: reader)
            try reader.forEachRecord(from: snapshot.position.index) { record in
                guard let problem = problem(of: record) else { return }
                throw refusal(
                    "\(problem), after the last snapshot; the previous release writes a later one when it stops")
            }
        }
        state.callCheck = calls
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
        guard let problem = problem(of: record) else { return }
        throw LockstepError(
            .schemaMismatch,
            """
            This release cannot catch up on "\(group)": \(problem). Run a release that can run the updates of the other members.
            """)
    }

    private func check(level: Int) throws {
        guard level > schema.level else { return }
        throw LockstepError(
            .schemaMismatch,
            """
            This release cannot read the log of "\(group)": the log is of level \(level), and \(schema.type) is of level \(schema.level). \
            Nothing was changed. A group's level never falls, so run a release of level \(level) or higher.
            """)
    }

    private mutating func problem(of record: LogRecord) -> String? {
        var first: String?
        record.forEach { entry, position in
            guard first == nil, !stored.skipped.contains(LogEntryID(before: position)),
                let problem = problem(of: entry, at: position)
            else { return }
            first = "\(problem), which version \(position.version) calls"
        }
        return first
    }

    private mutating func problem(of entry: LogEntry, at position: LogPosition) -> String? {
        if entry.kind == .notifiedView, !schema.isViewAware { return "it lacks the method \(entry.method(in: nil))" }
        return parts.withWhole(of: entry, at: position) { [calls] in Self.problem(of: $0, calls) }
    }

    private static func problem(of message: UnsafeRawBufferPointer, _ calls: CallCheck) -> String? {
        guard let header = CallHeader(message), header.kind.isUpdate, header.method != 0 else { return nil }
        return header.firstProblem(in: message) { number, arguments in
            // The message of a timer omits arguments that exceed its size.
            let areOmitted = header.kind == .timer && arguments.isEmpty
            return calls.problem(ofCalling: number, with: areOmitted ? nil : arguments).map { "it \($0)" }
        }
    }

    private func refusal(_ reason: String) -> LockstepError {
        LockstepError(
            .schemaMismatch,
            "This release cannot read the log of \"\(group)\": \(reason). Nothing was changed. Run a release that can, or give the group another name."
        )
    }
}
