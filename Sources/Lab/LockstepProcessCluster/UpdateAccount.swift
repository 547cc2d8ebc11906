/// The record of the updates of all callers of a process cluster.
struct UpdateAccount: Codable {
    private(set) var callers: [UInt64: Entry] = [:]
    /// Updates that ran though they had run before.
    private(set) var repeated: UInt64 = 0
    /// Updates that had not run when a later one of the same caller did.
    private(set) var skipped: UInt64 = 0
    /// A digest of all updates, in the order in which they ran.
    private var digest: UInt64 = 0

    /// The limit of calls that one caller has in flight.
    static let callsAtOnce = 8
    /// The number of results kept for each caller. It exceeds the calls in flight, so the caller has received some.
    static let resultsKept = 2 * callsAtOnce

    /// The progress of a caller.
    struct Entry: Codable {
        var sequence: UInt64 = 0
        var attempt: UInt64 = 0
        /// The results of the caller's last updates, indexed by update number.
        fileprivate(set) var results = Array(repeating: UInt64(0), count: resultsKept)

        /// The caller's last results, by the updates' numbers.
        var lastResults: [(sequence: UInt64, result: UInt64)] {
            let first = sequence - min(sequence, UInt64(resultsKept)) + 1
            return sequence == 0 ? [] : (first...sequence).map { ($0, results[Int($0) % resultsKept]) }
        }
    }

    /// Notes an update of a caller. A higher attempt begins again with the first update whose result the caller does
    /// not know: that one and later ones may have run before.
    ///
    /// - Returns: A digest of all updates so far. It shows whether a caller's result is from the right position.
    mutating func note(_ sequence: UInt64, attempt: UInt64, of caller: UInt64) -> UInt64 {
        var entry = callers.removeValue(forKey: caller) ?? Entry()
        let isAgain = attempt > entry.attempt && sequence + UInt64(Self.callsAtOnce) > entry.sequence
        if sequence <= entry.sequence && !isAgain { repeated += 1 }
        if sequence > entry.sequence + 1 { skipped += sequence - entry.sequence - 1 }
        digest = Self.digest(of: sequence, by: caller, after: digest)
        if sequence > entry.sequence || isAgain {
            entry.sequence = sequence
            entry.attempt = attempt
            entry.results[Int(sequence) % Self.resultsKept] = digest
        }
        callers[caller] = entry
        return digest
    }

    private static func digest(of sequence: UInt64, by caller: UInt64, after digest: UInt64) -> UInt64 {
        let mixed = (digest ^ caller) &* 0x9E37_79B9_7F4A_7C15 &+ sequence
        return mixed ^ mixed >> 29
    }
}
