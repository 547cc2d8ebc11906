/// Tasks that are let go together: at a barrier all of a generation or none, and at a latch none too early.
final class MeetingChecker {
    /// A task at a barrier.
    final class Visit: @unchecked Sendable {
        fileprivate let party: CoordinationParty
        fileprivate let began: Int64
        fileprivate var generation: UInt64?
        fileprivate var hasFailed = false
        /// The time at which the party began to work behind a double barrier.
        fileprivate var startedAt: Int64?
        /// The time at which the party was released, or gave up; at a double barrier, the time at which its work was
        /// done.
        fileprivate(set) var endedAt: Int64?

        fileprivate init(_ party: CoordinationParty, began: Int64) {
            self.party = party
            self.began = began
        }
    }

    private struct Latch {
        var counting = 0
        var counts: Set<Int> = []
    }

    private let parties: Int
    private var visits: [String: [Visit]] = [:]
    private var doubleVisits: [String: [Visit]] = [:]
    private var latches: [String: Latch] = [:]

    init(parties: Int) { self.parties = parties }

    /// The number of generations released.
    var count: Int { visits.values.reduce(0) { $0 + Set($1.compactMap(\.generation)).count } }

    // MARK: - Barriers

    func begin(_ key: String, _ party: CoordinationParty, at now: Int64, isDouble: Bool = false) -> Visit {
        let visit = Visit(party, began: now)
        if isDouble { doubleVisits[key, default: []].append(visit) } else { visits[key, default: []].append(visit) }
        return visit
    }

    func noteReleased(_ visit: Visit, in generation: UInt64, at now: Int64) {
        visit.generation = generation
        visit.endedAt = now
    }

    func noteFailed(_ visit: Visit, at now: Int64) {
        visit.hasFailed = true
        visit.endedAt = now
    }

    func finish() throws(Violation) {
        for (key, visits) in visits.sorted(by: { $0.key < $1.key }) {
            for generation in Set(visits.compactMap(\.generation)).sorted() { try check(generation, key, visits) }
        }
    }

    private func check(_ generation: UInt64, _ key: String, _ visits: [Visit]) throws(Violation) {
        let name = "Generation \(generation) of the barrier \(key)"
        let released = visits.filter { $0.generation == generation }
        let last = released.reduce(0) { max($0, $1.began) }
        let first = released.reduce(Int64.max) { min($0, $1.endedAt ?? .max) }
        guard last <= first else { throw Violation(.generations, "\(name) has let a task go before all were there.") }
        // A released task may have failed before it learned of its release, or before its withdrawal was ordered.
        let others = visits.count { visit in
            visit.generation == nil && visit.began <= first && (visit.hasFailed || visit.party.hasEnded)
        }
        guard released.count <= parties, released.count + others >= parties else {
            throw Violation(.generations, "\(name) has let \(released.count) of \(parties) tasks go.")
        }
    }

    // MARK: - Double barriers

    /// Notes that a task begins its work behind a double barrier, and checks that enough parties have arrived.
    func noteWork(_ visit: Visit, _ key: String, at now: Int64) throws(Violation) {
        visit.startedAt = now
        // The withdrawal of a failed task may come later.
        let present = (doubleVisits[key] ?? []).count { $0.hasFailed || ($0.endedAt ?? .max) >= visit.began }
        guard present < parties else { return }
        throw Violation(
            .generations, "The double barrier \(key) lets a task begin, and \(present) of \(parties) have come.")
    }

    func noteWorked(_ visit: Visit, at now: Int64) { visit.endedAt = now }

    /// Checks that a task leaves only after its partners are done: the tasks that were there when it began, and that
    /// started work before it was done.
    func noteLeft(_ visit: Visit, _ key: String) throws(Violation) {
        guard let start = visit.startedAt, let end = visit.endedAt else { return }
        let working = (doubleVisits[key] ?? []).filter { other in
            other.endedAt == nil && other.party.keeps && other.began <= start
                && other.startedAt.map { $0 <= end } ?? false
        }
        guard let other = working.first else { return }
        throw Violation(
            .generations,
            "The double barrier \(key) has let \(visit.party.name) leave, and \(other.party.name) still works with it.")
    }

    // MARK: - Latches

    func noteCounting(_ key: String) { latches[key, default: Latch()].counting += 1 }

    func noteCounted(_ key: String, _ count: Int) throws(Violation) {
        let begun = latches[key]?.counting ?? 0
        guard count <= begun, latches[key, default: Latch()].counts.insert(count).inserted else {
            throw Violation(
                .exactlyOnce, "The latch \(key) was counted \(begun) times, and a task is told \(count), once more.")
        }
    }

    func notePassed(_ key: String, count: Int) throws(Violation) {
        let begun = latches[key]?.counting ?? 0
        guard begun < count else { return }
        throw Violation(
            .generations, "The latch \(key) lets a task go that waits for \(count), and was counted \(begun) times.")
    }
}
