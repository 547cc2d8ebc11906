import LockstepFabric
import LockstepLog

// The values that the status, the monitoring and the tests read between two updates.
extension ActorReplica {
    func inspect(_ body: @escaping @Sendable ((any ReplicaState)?) -> Void) { body(self) }

    func captureHash() -> @Sendable () -> StateHasher { audit.captureHash() }

    var effectCounts: (timers: Int, outbox: Int) { system.withEffects { ($0.timers.count, $0.outbox.count) } }

    func replanTimers() -> Timestamp? {
        system.planTimers()
        return system.withEffects { $0.timers.earliest }
    }

    var figures: ReplicaFigures {
        ReplicaFigures(
            updates: updates, calls: updates + UInt64(metrics.totals.value.batched), entries: entryCount,
            queries: metrics.totals.value.queries, slowUpdates: metrics.totals.value.slow,
            divergence: audit.divergence,
            locks: (actor as? any LockReporting)?.readLocks(among: instance.epoch?.view.members ?? []) ?? [],
            gauges: ((actor as? any GaugeReporting)?.readGauges() ?? []) + [system.database?.gauges].compactMap(\.self),
            notes: (actor as? any NoteReporting)?.readNotes() ?? [])
    }

    private var entryCount: Int {
        actor.inIsolation { actor in
            var writer = StateWriter()
            actor.writeState(to: &writer)
            return writer.finish().entryCount
        }
    }

    var resources: [ResourceUse] {
        system.withEffects { effects in
            [
                ResourceUse(.timers, effects.timers.count, of: Timers.countMax),
                effects.outbox.use,
                ResourceUse(.clientSessions, effects.sessions.count, of: ClientSessions.countMax),
                ResourceUse(.sessionResults, effects.sessions.keptBytes, of: ClientSessions.keptBytesMax),
                ResourceUse(
                    .parts, effects.parts.byteCount,
                    of: (queue.parts?.limit ?? .usual).bytes * (instance.epoch?.replicas.count ?? 1)),
                ResourceUse(.skippedUpdates, counts.value.skippedEntries, of: LogSkips.countMax),
                history.value.use,
            ]
        }
    }
}
