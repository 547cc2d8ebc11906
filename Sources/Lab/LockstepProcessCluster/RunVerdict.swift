import LockstepConsole

/// The verdict on whether every update whose result a caller has is on every replica exactly once, with that result,
/// and all replicas are equal.
package struct RunVerdict {
    /// Updates whose result a caller has.
    package let acknowledged: UInt64
    /// The number of acknowledged updates that some replica lacks.
    package let lost: UInt64
    /// Updates that ran more than once.
    package let duplicated: UInt64
    /// The number of results and answers given to callers that differ from the replicas'.
    package let wrong: UInt64
    package let isEqual: Bool
    /// The number of coordination calls checked.
    package let checked: UInt64
    /// The violation found in the coordination calls, if any.
    package let violation: String?
    private let hashes: [String]

    /// The final state of one replica.
    package struct Replica {
        package var name: String
        /// The last update of each caller that the replica ran.
        package var sequences: [UInt64: UInt64] = [:]
        /// The results of each caller's last updates.
        package var results: [CallerUpdate: UInt64] = [:]
        package var end = FinalState()
    }

    /// Checks replicas against the last acknowledged update of each caller, including callers that have ended.
    ///
    /// - Parameters:
    ///   - told: The results that the callers received for their last updates.
    ///   - wrongAnswers: The number of queries with wrong answers.
    ///   - effectViolation: The violation found in the effects, if any.
    init(
        _ replicas: [Replica], acknowledged callers: [(caller: UInt64, sequence: UInt64)],
        told: [CallerUpdate: UInt64] = [:], wrongAnswers: UInt64 = 0, effectViolation: String? = nil,
        _ history: CoordinationHistory = CoordinationHistory()
    ) {
        let wrongResults = replicas.map { replica in
            replica.results.count { update, result in told[update].map { $0 != result } ?? false }
        }
        wrong = wrongAnswers + UInt64(wrongResults.max() ?? 0)
        checked = history.count
        violation = history.violation ?? effectViolation
        acknowledged = callers.reduce(0) { $0 + $1.sequence }
        let missing = replicas.map { replica in
            callers.reduce(UInt64(0)) { missing, call in
                let executed = replica.sequences[call.caller] ?? 0
                return missing + (call.sequence > executed ? call.sequence - executed : 0)
            }
        }
        lost = (missing.max() ?? 0) + (replicas.map(\.end.skipped).max() ?? 0)
        duplicated = replicas.map(\.end.repeated).max() ?? 0
        isEqual = Set(replicas.map(\.end.hash)).count == 1
        hashes = replicas.map { "\($0.name) \($0.end.hash.hexadecimal)" }
    }

    package var isGood: Bool { lost == 0 && duplicated == 0 && wrong == 0 && isEqual && violation == nil }

    /// The verdict as one sentence.
    package var sentence: String {
        let what = "\(acknowledged.grouped) updates were acknowledged"
        if lost > 0 || duplicated > 0 {
            return "\(what): \(lost.grouped) of them are lost, and \(duplicated.grouped) ran twice."
        }
        if wrong > 0 { return "\(what), and callers were told \(wrong.grouped) wrong result\(wrong == 1 ? "" : "s")." }
        if let violation { return violation }
        if !isEqual { return "\(what), and the replicas differ: \(hashes.joined(separator: ", "))." }
        return "\(what), and each is on every replica exactly once."
    }
}
