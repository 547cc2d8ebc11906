@_spi(Services) import LockstepShards

/// A walk over a long agenda that removes the keys of flushed databases. Each sweep takes one step. Until then such keys do no harm,
/// because a sweep looks at a key itself before it removes anything.
@Wire
struct AgendaCleanup: Codable, Sendable {
    /// The number of keys that one step visits.
    static let stepCount = 512

    let databases: Set<Int>
    /// The raw position of the next step.
    var cursor: UInt64 = 0
    /// The databases that were flushed during this walk, and share the next walk.
    var laterDatabases: Set<Int> = []
}

extension Keyspace {
    func planAgendaCleanup(of databases: [Int]) {
        state.cleanup?.laterDatabases.formUnion(databases)
        if state.cleanup == nil { state.cleanup = AgendaCleanup(databases: Set(databases)) }
    }

    func continueAgendaCleanup(_ local: LocalKeys) {
        guard let cleanup = state.cleanup else { return }
        let rest = state.agenda.entries(from: KeyPosition(rawValue: cleanup.cursor)).lazy.map {
            (digest: $0.key.keyPosition.rawValue, element: $0.key)
        }
        let next = ScanCursor.walk(rest, while: { $0 < AgendaCleanup.stepCount }) { listing in
            let key = state.order.key(listedAs: listing)
            if cleanup.databases.contains(key.database), local.contains(key.keyPosition) { schedule(key) }
        }
        if let next {
            state.cleanup?.cursor = next
        } else {
            state.cleanup = cleanup.laterDatabases.isEmpty ? nil : AgendaCleanup(databases: cleanup.laterDatabases)
        }
    }
}
