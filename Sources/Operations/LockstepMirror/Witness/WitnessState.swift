/// The rules of a witness. The type does no input or output, so a simulation can run it.
struct WitnessState {
    /// The part that is on disk before any answer that depends on it.
    struct Record: Codable, Sendable, Equatable {
        /// The least number of promotions that a cluster must have had to get a lease.
        var promotions = 0
        /// The number of the promotion's attempt that has raised ``promotions``.
        var attempt: UInt64?
        /// The IDs of the mirrors that an operator has declared lost. Such a mirror must not be promoted.
        var replaced: Set<UInt64> = []
    }

    private(set) var record: Record
    /// The time at which the last lease has certainly ended, for each number of promotions that has had one.
    private var grantEnds: [Int: Int64] = [:]
    /// A former process may have granted a lease just before this one has begun.
    private let formerGrantEnd: Int64

    init(_ record: Record, at time: Int64) {
        self.record = record
        formerGrantEnd = time + Timing.grantTerm
    }

    mutating func answer(_ request: WitnessRequest, at time: Int64) -> WitnessAnswer {
        switch request {
        case .lease(let askedAt, let promotions, let replaced):
            guard promotions >= record.promotions else { return .superseded(least: record.promotions) }
            record.replaced.formUnion(replaced)
            grantEnds[promotions] = time + Timing.grantTerm
            return .grant(askedAt)

        case .revoke(let promotions, let mirror, let attempt, let isTrial):
            if let reason = reasonToRefuse(mirror, promotions: promotions, attempt: attempt) { return .refusal(reason) }
            if !isTrial {
                record.promotions = promotions + 1
                record.attempt = attempt
            }
            return .revoked(wait: max(0, lastGrantEnd(upTo: promotions) - time))
        }
    }

    /// Returns the reason why a mirror must not be promoted; nil if the witness agrees.
    private func reasonToRefuse(_ mirror: UInt64, promotions: Int, attempt: UInt64) -> String? {
        if record.replaced.contains(mirror) { return "Another mirror has replaced this one. Promote that mirror." }

        let isRepeat = promotions + 1 == record.promotions && attempt == record.attempt
        let knowsLaterCluster = record.promotions > promotions || grantEnds.keys.contains { $0 > promotions }
        if isRepeat || !knowsLaterCluster { return nil }
        return "Another mirror of this cluster, or a copy of this mirror, was promoted already. Use that cluster."
    }

    /// Returns the time at which the leases of all clusters with at most this many promotions have ended.
    private func lastGrantEnd(upTo promotions: Int) -> Int64 {
        grantEnds.filter { $0.key <= promotions }.values.reduce(formerGrantEnd, max)
    }
}
