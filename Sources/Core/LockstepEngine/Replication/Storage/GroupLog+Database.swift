import LockstepLog
import LockstepProtocol
import Logging
import Synchronization

// The database files of a group with stored maps.
extension GroupLog {
    /// The least pause between the checks of two files, and the pause as a multiple of the last check.
    private static let scrubPauseMin = Duration.seconds(5)
    private static let scrubPausePerCheck: Int64 = 100

    /// Links the files of a checkpoint into the data directory, unless the last snapshot has them already. It blocks.
    func linkFiles(of checkpoint: any DatabaseCheckpoint, into snapshot: SnapshotWriter) throws {
        guard let folder = try checkpoint.waitForFolder() else { return }
        let former = Dictionary(grouping: reader.history.snapshots.last?.databaseFiles ?? [], by: \.name)
        var writers: [DatabaseFile.Writer] = []
        let files = try folder.list().map { name in
            if let file = former[name]?.first, folder.isLink(name, to: path(of: file)) { return file }
            let writer = try DatabaseFile.Writer(linking: name, in: folder, into: node.store)
            writers.append(writer)
            return writer.result
        }
        try checkpoint.verify(writers.map(\.result))
        try node.store.disk.sync()
        snapshot.attach(files, keeping: writers)
    }

    private func path(of file: DatabaseFile) -> String { "\(node.store.disk.path)/\(file.file)" }

    /// Returns true if an error is about rows that the next snapshot would share, and so could not repair.
    func isDamageOfRows(_ error: LogError) -> Bool {
        guard case .damaged(let damaged, _) = error else { return false }
        return reader.history.snapshots.last?.databaseFiles.contains { $0.hasRows && path(of: $0) == damaged } == true
    }

    /// Ends the node because of its database. After damage, the next start reads all files, and replaces a damaged history. It blocks.
    func stop(because error: LockstepError) {
        guard case .damaged? = error.cause as? LogError else { return node.fail(error) }
        let stop = LockstepError(
            .storageFailed,
            """
            The stored maps of "\(group)" cannot be read. \(error.message) Check the disk, and start the node again: the other members \
            then refill it. If no member has the data, restore a backup.
            """, cause: error.cause)
        // If this fails, the node has ended with the error of its disk.
        try? node.wait(for: (group.name, { @Sendable in $0.needsScrub = true }))
        node.fail(stop)
    }

    /// Reads one database file after the other until the log ends, so that damage shows while other members can still repair it.
    package func startScrubbing() {
        Task { [weak self] in
            var pause = Self.scrubPauseMin
            var pending: [DatabaseFile] = []
            while await sleepUnlessCancelled(for: pause), let self, node.ending == nil {
                let reader = reader
                let present = Set(reader.history.snapshots.last?.databaseFiles ?? [])
                pending.removeAll { !present.contains($0) }
                if pending.isEmpty { pending = present.filter(\.hasRows).shuffled() }
                guard isLoaded, let file = pending.popLast() else { continue }
                let start = now()
                await BlockingThread.value(named: "lockstep-scrub") { self.scrub(file, in: reader) }
                pause = max(Self.scrubPauseMin, .nanoseconds(Self.scrubPausePerCheck * (now() - start)))
            }
        }
    }

    private func scrub(_ file: DatabaseFile, in reader: HistoryReader) {
        do {
            try reader.verify(file)
        } catch {
            // Any other error, such as a lack of descriptors, says nothing about the file.
            if isDamageOfRows(error) { stop(because: LockstepError(error)) }
        }
    }

    /// Lets a database drop its removed rows on another thread. The next weighing then finds the space.
    func compact(_ database: any StateDatabase, isTight: Bool) {
        guard let budget = node.diskWatch.budget, !weighing.withLock({ exchange(&$0.isCompacting, with: true) }) else {
            return
        }
        BlockingThread.run(named: "lockstep-space") { [self] in
            // The database has reported its error.
            let mayFree = try? database.compact(isDiskTight: isTight, freeBytes: budget.free - budget.floor)
            weighing.withLock {
                $0.isCompacting = false
                $0.mayCompactFurther = !isTight
                if mayFree == true { $0.index = nil }
            }
        }
    }
}

extension DatabaseCheckpoint {
    /// Returns the sizes of the files by their names. It blocks.
    func fileSizes() throws -> [String: Int] {
        guard let folder = try waitForFolder() else { return [:] }
        // A file that is opened for reading loses its cached pages.
        return try folder.list().reduce(into: [:]) {
            $0[$1] = try folder.open($1, forWriting: true, isDirect: false).size()
        }
    }
}

extension DatabaseSite {
    /// Makes this the site of a hosted replica.
    mutating func serve(_ session: LogSession) {
        memoryBytes = session.log.node.configuration.effectiveStorageMemoryBytes
        requestSnapshot = { [weak log = session.log] in log?.requestEarlySnapshot() }
        noteGrowth = { [watch = session.log.node.diskWatch] in watch.wake() }
        reportFailure = { [weak session] error in
            guard let session, !session.hasEnded else { return }
            session.log.stop(because: error)
        }
    }
}
