import LockstepLog

/// The actor of a group, as a replay needs it.
package struct ReplayedActor: Sendable {
    package let group: GroupID
    package let schema: ActorSchema
    /// Makes a replica on the thread that it is given.
    let makeRunner: @Sendable (DedicatedThread) throws -> ActorRunner
    /// Reports that a stored map cannot be read. The method that has read the map never returns.
    package var reportFailure: @Sendable (LockstepError) -> Void = { _ in }

    package init(
        group: GroupID, schema: ActorSchema,
        makeRunner: @escaping @Sendable (DedicatedThread) throws -> ActorRunner
    ) {
        self.group = group
        self.schema = schema
        self.makeRunner = makeRunner
    }
}

/// A replica apart from the live one, which runs a log. Its replay never ends, so it has no effects and publishes nothing.
/// It stays on one dedicated thread.
final class ReplayedReplica {
    let runner: ActorRunner
    /// The end of the entries that have run.
    private(set) var position: LogPosition
    private let group: GroupID
    private let methods: Set<UInt32>

    /// Loads a snapshot.
    init(
        _ actor: ReplayedActor, from snapshot: Snapshot, in reader: HistoryReader, on thread: DedicatedThread,
        progress: LoadProgress? = nil
    ) throws {
        group = actor.group
        methods = Set(actor.schema.methods.flatMap(\.numbers))
        position = snapshot.position
        runner = try actor.makeRunner(thread)
        var state = try LoggedState(snapshot, in: reader, progress: progress)
        state.databaseSite?.reportFailure = actor.reportFailure
        let decode = try runner.log.beginReplay(from: state)
        let adopt = try decode()
        adopt()
        runner.log.skippedEntries = reader.history.stored.skipped
    }

    /// Runs the next entries; none of them if one calls a method that this release lacks.
    func run(_ record: LogRecord) throws {
        try record.forEach { entry, position in
            guard let method = entry.calledMethods.first(where: { !methods.contains($0) }),
                !runner.log.skippedEntries.contains(LogEntryID(before: position))
            else { return }
            throw LockstepError(
                .schemaMismatch,
                """
                Version \(position.version) of "\(group)" calls the method \(ActorSchema.text(ofNumber: method)), \
                which this release lacks. Use a release that has it, or ask for a version after a later snapshot.
                """)
        }
        runner.log.run(record, [], within: nil)
        position = record.end
    }

    func hash() -> StateHasher { runner.replica.captureHash()() }
}

extension LogEntry {
    /// The numbers of the actor's methods that the entry calls.
    fileprivate var calledMethods: [UInt32] {
        guard calledMethod != nil, let header = CallHeader(payload) else { return [] }
        // The part of a long batch does not show its calls.
        guard header.kind != .part else { return RuntimeMethod.name(of: header.method) == nil ? [header.method] : [] }
        var methods: [UInt32] = []
        header.forEachCall(in: payload) { method, _ in methods.append(method) }
        return methods
    }

    /// The number of the actor's method; nil if the entry calls none.
    var calledMethod: UInt32? {
        guard kind == .update, let method = CallHeader(payload)?.method, method != 0 else { return nil }
        return method
    }
}

extension DedicatedThread {
    /// Starts a thread for replayed replicas, which get no messages.
    package static func startForReplay() throws(LockstepError) -> DedicatedThread {
        let thread = DedicatedThread(backlogMax: 1) {}
        try thread.start()
        return thread
    }
}
