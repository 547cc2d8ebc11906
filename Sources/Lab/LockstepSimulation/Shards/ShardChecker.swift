/// The record of all calls of a ``KeyedChronicle``. It checks that they are strictly serializable, and that each runs at most once.
final class ShardChecker {
    private struct Call {
        let keys: [String]
        /// For each key, the number of calls that some caller knew of when this call began.
        let least: [Int]
        /// An earlier call of the same pipeline.
        let previous: UInt64?
        var mustRun = false
        var isRefused = false
    }

    private var calls: [UInt64: Call] = [:]
    /// For each key, the call at each position that an answer has shown.
    private var lists: [String: [Int: UInt64]] = [:]
    private var positions: [String: [UInt64: Int]] = [:]
    private var lengths: [String: Int] = [:]
    private(set) var counts: [String: Int] = [:]

    /// Returns the lengths of the lists that any later call must see.
    func lengths(of keys: [String]) -> [Int] { keys.map { lengths[$0] ?? 0 } }

    func count(_ name: String) { counts[name, default: 0] += 1 }

    /// Returns the number of a new call.
    func begin(_ keys: [String], after previous: UInt64? = nil) -> UInt64 {
        let call = UInt64(calls.count + 1)
        calls[call] = Call(keys: keys, least: lengths(of: keys), previous: previous)
        return call
    }

    /// Notes that a call has been left for later, and so must run.
    func noteAccepted(_ call: UInt64) { calls[call]?.mustRun = true }

    func noteRefused(_ call: UInt64) throws(Violation) {
        calls[call]?.isRefused = true
        guard positions.values.contains(where: { $0[call] != nil }) else { return }
        throw Violation(.exactlyOnce, "Call \(call) has run, and its caller is told that it has not.")
    }

    func note(_ call: UInt64, at positions: [Int]) throws(Violation) {
        calls[call]?.mustRun = true
        count(positions.count > 1 ? "updates of several keys" : "updates")
        for (key, position) in zip(calls[call]?.keys ?? [], positions) { try note(call, at: position, of: key) }
    }

    private func note(_ number: UInt64, at position: Int, of key: String) throws(Violation) {
        guard let call = calls[number], let place = call.keys.firstIndex(of: key), !call.isRefused else {
            throw Violation(.exactlyOnce, "The list of \(key) has call \(number), which was refused or has other keys.")
        }
        if let other = lists[key, default: [:]].updateValue(number, forKey: position), other != number {
            throw Violation(.nothingLost, "The calls \(other) and \(number) both have position \(position) of \(key).")
        }
        if let other = positions[key, default: [:]].updateValue(position, forKey: number), other != position {
            throw Violation(.exactlyOnce, "Call \(number) has the positions \(other) and \(position) of \(key).")
        }
        guard position >= call.least[place] else {
            throw Violation(
                .linearizability, "Call \(number) has position \(position) of \(key), which was known before it began.")
        }
        lengths[key] = max(lengths[key] ?? 0, position + 1)
    }

    /// Checks the answer to a query that began when the lists had the lengths `least`.
    func note(_ read: [[UInt64]], of keys: [String], least: [Int]) throws(Violation) {
        count(keys.count > 1 ? "queries of several keys" : "queries")
        for (place, key) in keys.enumerated() {
            guard read[place].count >= least[place] else {
                throw Violation(
                    .linearizability,
                    "A query sees \(read[place].count) calls of \(key), after \(least[place]) were known.")
            }
            for (position, call) in read[place].enumerated() {
                try note(call, at: position, of: key)
                guard
                    let other = keys.indices.first(where: {
                        calls[call]?.keys.contains(keys[$0]) == true && !read[$0].contains(call)
                    })
                else { continue }
                throw Violation(.linearizability, "One query sees call \(call) in \(key), and not in \(keys[other]).")
            }
        }
    }

    /// Checks the keys that a query of all shards has seen, when those of `known` had entries before it began.
    func note(all keys: [String], known: [String]) throws(Violation) {
        count("queries of all shards")
        guard Set(keys).count < keys.count || !Set(known).isSubset(of: keys) else { return }
        throw Violation(.linearizability, "A query of all shards sees \(keys.sorted()), after \(known) were known.")
    }

    /// The first call that must run, and that no answer has shown in all its keys.
    var firstMissing: UInt64? {
        calls.filter { number, call in call.mustRun && call.keys.contains { positions[$0]?[number] == nil } }.keys.min()
    }

    /// Checks that the answered calls of each pipeline have run in their order, and that one order of all calls fits all lists.
    func finish() throws(Violation) {
        for (number, call) in calls.sorted(by: { $0.key < $1.key }) {
            guard let previous = call.previous, calls[previous]?.mustRun == true else { continue }
            for key in call.keys {
                guard let first = positions[key]?[previous], let second = positions[key]?[number], second < first else {
                    continue
                }
                throw Violation(
                    .senderOrder, "Call \(number) has run before call \(previous) of its pipeline, in \(key).")
            }
        }
        var rests = lists.sorted { $0.key < $1.key }.map { $0.value.sorted { $0.key < $1.key }.map(\.value)[...] }
        while let next = rests.compactMap(\.first).first(where: { call in
            rests.allSatisfy { !$0.dropFirst().contains(call) }
        }) {
            for place in rests.indices where rests[place].first == next { rests[place].removeFirst() }
        }
        guard rests.allSatisfy(\.isEmpty) else {
            throw Violation(
                .totalOrder, "The calls \(rests.compactMap(\.first)) have different orders in different keys.")
        }
    }
}
