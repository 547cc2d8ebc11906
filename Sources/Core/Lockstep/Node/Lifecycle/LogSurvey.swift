import LockstepFabric
import LockstepLog
import LockstepProtocol
import Synchronization

/// The durable groups of the cluster, as one member sees them at one moment.
package struct LogSurvey: Sendable {
    /// The groups that run, or that a member may still host.
    package var expected: Set<String>
    /// The groups of which this member has every entry that has run anywhere.
    package var held: [String: HeldLog] = [:]
    package let deleted: Set<DeletedHistory>
}

extension Incarnation {
    /// Reads the ends of the logs on the pollers. The result is nil if the other members may have gone on without this one.
    func surveyLogs(in log: NodeLog, then done: @escaping @Sendable (LogSurvey?) -> Void) {
        let pollers = registry.pollers
        let manifest = log.store.manifest
        guard let (catalogue, view) = deleter.catalogue.latest, pollers.lease.holds else {
            return done(nil)
        }
        let origins = catalogue.durableOrigins
        let awaited = catalogue.complete.contains(view.me.incarnation) ? [] : Array(manifest.groups.keys)
        // A new group that waits for the other members to host it has no entries.
        let begun = Set(origins.keys).union(awaited).filter { name in
            // A mirror asks many times a second, so the metadata of a running group is not decoded.
            if let agreedOrigin = origins[name], agreedOrigin != 0 { return true }
            return manifest.groups[name].map { $0.stored.vote.origin != 0 } ?? false
        }
        let survey = LogSurvey(
            expected: begun,
            deleted: Set(catalogue.deletions.histories + (manifest.deleted ?? [])))
        let state = Mutex((survey: survey, pollersLeft: pollers.all.count))
        for poller in pollers.all {
            poller.run { loop in
                var held: [String: HeldLog] = [:]
                for case let engine? in loop.groupTable.value.engines {
                    let name = engine.value.group.name
                    held[name] = origins[name].flatMap { engine.value.heldLog(of: $0) }
                }
                let isCurrent = poller.lease.holds
                let whole = state.withLock { state in
                    if isCurrent { state.survey.held.merge(held) { $1 } }
                    state.pollersLeft -= 1
                    return state.pollersLeft == 0 ? state.survey : nil
                }
                if let whole { done(whole) }
            }
        }
    }
}

/// The log of a group on one of its holders.
package struct HeldLog: Sendable {
    package let origin: UInt64
    /// The index up to which no recovery takes entries back.
    package let committed: UInt64
    /// The time of the last update that has run on this member.
    package let appliedTime: Int64
    /// The end of the log. No later entry has run on any member.
    package let end: LogPosition
    fileprivate let session: LogSession

    /// True once the replica was given up. The entries after ``committed`` may be void then.
    package var hasEnded: Bool { session.hasEnded }

    package var reader: HistoryReader { session.log.sharingReader }

    /// Returns the index from which the entries have no known damage.
    package func firstTrustedIndex(of history: GroupHistory) -> UInt64? { session.log.firstTrustedIndex(of: history) }

    /// Lets the replica replace its damaged history by a new snapshot.
    package func noteDamage(_ error: LogError) { session.log.noteDamage(error) }

    /// Passes each further record to a closure, on the poller; nil ends that.
    package func observe(_ observer: (@Sendable (LogRecord) -> Void)?) {
        session.observer.withLock { $0 = observer.map(LogSession.Observer.init) }
    }

    package func isOfOneSession(with other: HeldLog) -> Bool { session === other.session }
}

extension GroupEngine {
    /// Returns the log if this member is a holder in a view that is not wedged, which is the condition of a leased query too.
    fileprivate func heldLog(of origin: UInt64) -> HeldLog? {
        guard !hasFailed, backlog == nil, let durable = durable as? DurableReplica, let session = durable.session,
            let holders = durable.holders,
            let active = active?.place, active.value.mayChange, holders & 1 << UInt64(active.value.part.layout.me) != 0
        else { return nil }
        return HeldLog(
            origin: origin, committed: durable.committed, appliedTime: durable.applied.time, end: durable.open.end,
            session: session)
    }
}
