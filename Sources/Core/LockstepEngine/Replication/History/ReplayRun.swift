import LockstepLog

/// The replicas of a ``LogReplay``, which run the same entries side by side on one dedicated thread.
package final class ReplayRun {
    private let replay: LogReplay
    private let actor: ReplayedActor
    private let thread: DedicatedThread
    private let sources: [Source]
    /// The first version that was not found equal in all replicas.
    private var firstUncompared: UInt64 = 0
    /// The method of the last update.
    private var method: UInt32?
    private var difference: LogReplay.Difference?

    private typealias Source = (directory: String, reader: HistoryReader, replica: ReplayedReplica)

    /// Checks the directories, and loads a snapshot of each.
    package init(_ replay: LogReplay, _ actor: ReplayedActor, on thread: DedicatedThread) throws {
        guard !replay.directories.isEmpty, replay.comparisonInterval > 0 else {
            throw LockstepError(
                .invalidConfiguration,
                "The replay has \(replay.directories.count) directories and \(replay.comparisonInterval) as `comparisonInterval`; both must be 1 or more."
            )
        }
        self.replay = replay
        self.actor = actor
        self.thread = thread
        sources = try replay.directories.map { directory in
            let reader = try Self.open(directory, for: actor)
            let first = max(replay.from, reader.history.snapshots[0].position.version)
            let snapshot = try PastPoint.version(min(first, replay.until ?? .max)).snapshot(
                in: reader.history, of: actor.group)
            return (directory, reader, try ReplayedReplica(actor, from: snapshot, in: reader, on: thread))
        }
    }

    private static func open(_ directory: String, for actor: ReplayedActor) throws -> HistoryReader {
        let reader = try LogStore.open(LocalDisk(directory), .read).reader(of: actor.group.name)
        guard !reader.history.snapshots.isEmpty else {
            throw LockstepError(
                .invalidConfiguration,
                "The directory \"\(directory)\" has no log of \"\(actor.group)\". `lockstep log describe` lists its groups."
            )
        }
        try reader.history.stored.checkSchema(of: actor.group, in: directory)
        if let former = reader.history.stored.schema,
            let difference = actor.schema.difference(fromDisk: former)
        {
            throw LockstepError(
                .schemaMismatch,
                "This release cannot replay the log in \"\(directory)\": \(difference). Run a release that can.")
        }
        return reader
    }

    private var position: LogPosition { sources[0].replica.position }

    /// Runs the entries, and calls `checkCancellation` between them.
    package func run(checkCancellation: () throws -> Void) throws -> LogReplay.Report {
        let shared = try sharedIndices()
        for (_, reader, replica) in sources {
            try reader.forEachJoinedRecord(from: replica.position.index, to: shared.lowerBound) { record in
                try checkCancellation()
                try replica.run(record)
            }
        }
        compareReplicas()
        let snapshots = Set(sources.flatMap(\.reader.history.snapshots).map(\.position.index))
        try sources[0].reader.forEachRecord(
            from: shared.lowerBound, to: shared.upperBound, upTo: .version(replay.until ?? .max)
        ) { record in
            var part = LogRecord(after: record.start, term: record.end.term)
            try record.forEach { entry, end in
                part.append(entry)
                if entry.kind != .view { method = entry.calledMethod }
                let isDue = isComparisonDue(at: end.version)
                let hasSnapshot = snapshots.contains(end.index)
                guard isDue || hasSnapshot || end.index == record.end.index else { return }
                try checkCancellation()
                for source in sources { try source.replica.run(part) }
                part = LogRecord(after: end)
                if isDue { compareReplicas() }
                if hasSnapshot { try compareSnapshots() }
            }
        }
        if let until = replay.until, until > position.version {
            throw LockstepError(
                .historyUnavailable,
                """
                The log of "\(actor.group)" ends at version \(position.version), before version \(until). Ask for an \
                earlier version.
                """
            )
        }
        compareReplicas()
        return LogReplay.Report(
            version: position.version, stateHashes: sources.map { $0.replica.hash().finalize() }, difference: difference
        )
    }

    /// Returns the part of the log that all replicas can run.
    private func sharedIndices() throws -> ClosedRange<UInt64> {
        let first = sources[0].reader.history
        let start = sources.reduce(0) { max($0, $1.replica.position.index) }
        let end = sources.reduce(UInt64.max) { min($0, $1.reader.history.outline.commonPrefix(with: first.outline)) }
        guard start <= end, sources.allSatisfy({ $0.reader.history.stored.vote.origin == first.stored.vote.origin })
        else {
            throw LockstepError(
                .historyUnavailable,
                "The logs of \"\(actor.group)\" in \(replay.directories) have no version in common. Replay each directory by itself."
            )
        }
        return start...end
    }

    // MARK: - Comparing

    private func isComparisonDue(at version: UInt64) -> Bool {
        sources.count > 1 && difference == nil && version >= replay.from
            && (version - replay.from).isMultiple(of: replay.comparisonInterval)
    }

    private func compareReplicas() {
        guard position.version >= firstUncompared else { return }
        for source in sources.dropFirst() where difference == nil {
            difference = compare(source.replica, of: source.directory, isSnapshot: false, since: firstUncompared)
        }
        firstUncompared = position.version + 1
    }

    private func compareSnapshots() throws {
        for (directory, reader, _) in sources where difference == nil {
            let snapshots = reader.history.snapshots
            // The replica has begun at an earlier snapshot.
            guard let place = snapshots.firstIndex(where: { $0.position.index == position.index }) else { continue }
            let stored = try ReplayedReplica(actor, from: snapshots[place], in: reader, on: thread)
            let since = min(snapshots[place - 1].position.version + 1, position.version)
            difference = compare(stored, of: directory, isSnapshot: true, since: since)
        }
    }

    private func compare(_ other: ReplayedReplica, of directory: String, isSnapshot: Bool, since first: UInt64)
        -> LogReplay.Difference?
    {
        let ours = sources[0].replica.hash().fields
        let theirs = other.hash().fields
        let differing = Set(ours.map(\.hash)).symmetricDifference(theirs.map(\.hash))
        guard !differing.isEmpty else { return nil }
        return LogReplay.Difference(
            directory: directory, isSnapshot: isSnapshot, versions: first...position.version,
            method: first == position.version
                ? actor.schema.methods.first { $0.numbers.contains { $0 == method } }?.name : nil,
            properties: Set((ours + theirs).filter { differing.contains($0.hash) }.map(\.name)).sorted())
    }
}
