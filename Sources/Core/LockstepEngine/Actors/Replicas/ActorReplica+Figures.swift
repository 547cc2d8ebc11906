import LockstepFabric

extension ActorReplica {
    package var figures: ReplicaFigures {
        ReplicaFigures(
            updates: updates, calls: updates + UInt64(metrics.totals.value.batched), entries: entryCount,
            queries: metrics.totals.value.queries, slowUpdates: metrics.totals.value.slow,
            divergence: divergence,
            locks: (actor as? any LockReporting)?.readLocks(among: epoch?.view.members ?? []) ?? [],
            gauges: ((actor as? any GaugeReporting)?.readGauges() ?? []) + [system.database?.gauges].compactMap(\.self))
    }

    private var entryCount: Int {
        actor.inIsolation { actor in
            var writer = StateWriter()
            actor.writeState(to: &writer)
            return writer.finish().entryCount
        }
    }

    package var resources: [ResourceUse] {
        system.withEffects { effects in
            [
                ResourceUse(.timers, effects.timers.count, of: Timers.countMax),
                effects.outbox.use,
                ResourceUse(.clientSessions, effects.sessions.count, of: ClientSessions.countMax),
                ResourceUse(.sessionResults, effects.sessions.keptBytes, of: ClientSessions.keptBytesMax),
                ResourceUse(
                    .parts, effects.parts.byteCount,
                    of: (queue.parts?.limit ?? .usual).bytes * (epoch?.replicas.count ?? 1)),
                ResourceUse(.skippedUpdates, skippedEntries.count, of: Poison.skipsMax),
                history.value.use,
            ]
        }
    }
}
