import CLockstep
import LockstepLog
import Synchronization

/// Answers the queries of a durable group's past, one at a time. Its thread and its replicas exist only while queries come.
package final class PastReplicas: Sendable {
    private let log: GroupLog
    private let actor: ReplayedActor
    private let memoryLimitBytes: Int
    private let state = Mutex(State())

    /// Each replica holds a whole state. Two let a caller compare two points.
    private static let replicasMax = 2
    /// The thread ends when no query has run in a whole interval.
    private static let idleInterval = Duration.seconds(1)

    private struct State {
        var worker: Worker?
        var unanswered = 0
        var wasUsed = false
        /// The number of replicas that the worker had after its last query.
        var replicas = 0
        /// The error of a stored map. Each such error costs a thread, so no further query runs.
        var failure: LockstepError?
    }

    private final class Worker: Sendable {
        let thread: DedicatedThread
        /// The replicas with the points that they have reached, the last used one last. Only the thread touches them.
        nonisolated(unsafe) var replicas: [(replica: ReplayedReplica, point: PastPoint?)] = []

        init() throws(LockstepError) { thread = try .startForReplay() }

        /// Frees the replicas, and gives their memory back to the kernel.
        func dropReplicas() {
            replicas = []
            lockstep_trim_heap()
        }
    }

    package init(_ log: GroupLog, _ actor: ReplayedActor, memoryLimitBytes: Int) {
        self.memoryLimitBytes = memoryLimitBytes
        self.log = log
        self.actor = actor
    }

    var hasThread: Bool { state.withLock { $0.worker != nil } }

    package var use: ResourceUse {
        ResourceUse(.keptReplicas, state.withLock { $0.worker == nil ? 0 : $0.replicas }, of: Self.replicasMax)
    }

    /// Answers a query as of a point that is stable on this node.
    func ask(_ query: OutgoingQuery, at point: PastPoint) throws {
        let worker = try state.withLock { state in
            let worker = try state.worker ?? Worker()
            if state.worker == nil { Task { try await endWhenIdle() } }
            state.unanswered += 1
            state.worker = worker
            return worker
        }
        worker.thread.command { [self] _ in
            do { try answerWithinMemory(query, at: point, on: worker) } catch {
                query.reply.fail(LockstepError(storage: error))
            }
            state.withLock {
                $0.unanswered = $0.unanswered - 1
                $0.wasUsed = true
                $0.replicas = worker.replicas.count
            }
        }
    }

    /// Answers a query, if need be with the memory of the kept replicas.
    private func answerWithinMemory(_ query: OutgoingQuery, at point: PastPoint, on worker: Worker) throws {
        let hadReplicas = !worker.replicas.isEmpty
        do {
            try answer(query, at: point, on: worker)
        } catch let error as LockstepError where error.code == .overloaded {
            worker.dropReplicas()
            guard hadReplicas else { throw error }
            try answerWithinMemory(query, at: point, on: worker)
        }
    }

    private func answer(_ query: OutgoingQuery, at point: PastPoint, on worker: Worker) throws {
        guard !query.reply.isAnswered else { return }
        if let failure = state.withLock({ $0.failure }) { throw failure }
        let reader = log.reader
        let memory = PastMemory(for: actor.group, limitBytes: memoryLimitBytes)
        let databaseBytes = reader.history.snapshots.last?.databaseFiles.bytes ?? 0
        if !worker.replicas.isEmpty { try memory.checkKept(bytes: reader.history.restartBytes - databaseBytes) }
        var (replica, reached) = try takeReplica(before: point, in: reader, from: worker, within: memory)
        // A query that is asked again after its deadline goes on from here.
        defer { worker.replicas.append((replica, reached)) }
        if reached.take() != point {
            let lastForeignVersion = reader.history.lastVersion(foreignTo: log.build)
            try reader.forEachRecord(from: replica.position.index, upTo: point) { record in
                guard !query.reply.isAnswered else { throw CancellationError() }
                let isForeign = replica.position.version < min(lastForeignVersion, record.end.version)
                if isForeign { throw LockstepError.ofOtherRelease(actor.group, upTo: lastForeignVersion) }
                try memory.check()
                try replica.run(record)
            }
        }
        reached = point
        replica.runner.queries.answer([query])
    }

    /// Takes the replica that is nearest before a point, or loads one if a snapshot is nearer.
    private func takeReplica(
        before point: PastPoint, in reader: HistoryReader, from worker: Worker, within memory: PastMemory
    ) throws -> (
        ReplayedReplica, PastPoint?
    ) {
        let snapshot = try point.snapshot(in: reader.history, of: actor.group)
        let positions = worker.replicas.map(\.replica.position).enumerated()
        if let nearest = positions.filter({ point.includes($0.element) }).max(by: { $0.element < $1.element }),
            nearest.element >= snapshot.position
        {
            return worker.replicas.remove(at: nearest.offset)
        }
        worker.replicas = worker.replicas.suffix(Self.replicasMax - 1)
        try memory.check(needing: snapshot.layers[0].bytes)
        let progress = LoadProgress(of: snapshot.bytes) { memory.isExceeded }
        var actor = actor
        actor.reportFailure = { [weak self] error in self?.state.withLock { $0.failure = error } }
        do {
            return (try ReplayedReplica(actor, from: snapshot, in: reader, on: worker.thread, progress: progress), nil)
        } catch {
            // A load that was abandoned ends with an error that does not name the cause.
            try memory.check()
            throw error
        }
    }

    private func endWhenIdle() async throws {
        while true {
            try await sleep(for: Self.idleInterval)
            let idle = state.withLock {
                exchange(&$0.wasUsed, with: false) || $0.unanswered > 0 ? nil : $0.worker.take()
            }
            guard let idle else { continue }
            idle.thread.command { _ in idle.dropReplicas() }
            return idle.thread.end()
        }
    }
}

extension LockstepError {
    fileprivate static func ofOtherRelease(_ group: GroupID, upTo version: UInt64) -> LockstepError {
        LockstepError(
            .historyUnavailable,
            """
            Another release has run the updates of "\(group)" up to version \(version), and this release may give them other \
            results. Ask for a later point, or restore a backup and start the release of that time.
            """)
    }
}
