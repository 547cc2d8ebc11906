import LockstepProtocol

/// The answers to all callers of a ``Chronicle``; it throws if not all of them can be true.
///
/// `@unchecked Sendable`: one thread steps all of a simulation.
final class CallChecker: @unchecked Sendable {
    /// The call at each position that a caller was told of.
    private var known: [Int: UInt64] = [:]
    private var positions: [UInt64: Int] = [:]
    /// The calls whose callers were told that they had not run.
    private var refused: Set<UInt64> = []
    private var callsEver: UInt64 = 0
    /// The process that each bad call has ended.
    private var ends: [UInt64: String] = [:]
    /// The last position that a caller was told.
    private(set) var latest = 0
    private(set) var answeredCount = 0
    private(set) var unknownCount = 0

    var counts: [String: Int] {
        [
            "answered": answeredCount, "unknown": unknownCount, "refused": refused.count, "ends": ends.count,
        ]
    }

    /// Returns the number of a new call.
    func begin() -> UInt64 {
        callsEver += 1
        return callsEver
    }

    /// A caller was told the position of its call.
    func note(_ call: UInt64, at position: Int, by name: String) throws(Violation) {
        answeredCount += 1
        try learn(call, at: position, from: name)
        latest = max(latest, position)
    }

    /// A caller was told that its call has not run.
    func noteRefused(_ call: UInt64, by name: String) throws(Violation) {
        refused.insert(call)
        if let position = positions[call] { throw ran(call, position, name) }
    }

    /// A caller was told that its call may have run.
    func noteUnknown(_ call: UInt64) {
        unknownCount += 1
    }

    /// A process has ended at a call.
    func note(_ call: UInt64, hasEnded process: String) throws(Violation) {
        guard let other = ends[call] else { return ends[call] = process }
        throw Violation(.containment, "Call \(call) has ended \(other) and \(process).")
    }

    /// A query was answered.
    ///
    /// - Parameter least: The last position that a caller had been told when the query began.
    func note(_ calls: [UInt64], least: Int, by name: String) throws(Violation) {
        guard calls.count >= least else {
            throw Violation(
                .linearizability, "\(name) answers a query from \(calls.count) calls, and \(least) had been answered.")
        }
        for (index, call) in calls.enumerated() { try learn(call, at: index + 1, from: name) }
    }

    /// Requires later queries to see at least `count` calls.
    func noteSeen(_ count: Int) { latest = max(latest, count) }

    /// Requires later queries to see all calls that any caller has seen, also by a local query.
    func noteRestart() { noteSeen(known.keys.max() ?? 0) }

    /// Forgets all answers, because a second history begins from an old copy of a directory.
    func forgetAnswers() {
        known = [:]
        positions = [:]
        latest = 0
    }

    private func learn(_ call: UInt64, at position: Int, from name: String) throws(Violation) {
        if let other = known[position], other != call {
            throw Violation(
                .sameHistory, "At position \(position), \(name) has call \(call), and others have call \(other).")
        }
        if let other = positions[call], other != position {
            throw Violation(.exactlyOnce, "Call \(call) ran at position \(other), and for \(name) at \(position).")
        }
        if refused.contains(call) { throw ran(call, position, name) }
        known[position] = call
        positions[call] = position
    }

    private func ran(_ call: UInt64, _ position: Int, _ name: String) -> Violation {
        Violation(
            .exactlyOnce, "A caller was told that call \(call) has not run, and \(name) has it at position \(position)."
        )
    }
}
