/// The times of the protocol, in nanoseconds. `docs/internals/mirror.md` has the rules.
enum Timing {
    /// The time for which a lease lets a node serve, counted from the node's request. A forced promotion waits this long,
    /// and a node rides out an outage of its grantors for this long.
    static let leaseTerm: Int64 = 5_000_000_000
    /// The time for which a grantor assumes that a lease is in use. It allows for clocks that differ in speed by a tenth.
    static let grantTerm = leaseTerm / 10 * 11
    /// The interval at which a node asks for its lease: ten times in a term, so that some requests may be lost.
    static let leaseRenewal: Int64 = 500_000_000
    /// The interval of periodic work, and of attempts to connect.
    static let tick: Int64 = 100_000_000
    /// The silence after which a connection is given up. It leaves time to connect again before a lease ends.
    static let silenceMax: Int64 = 3_000_000_000
    /// The lag up to which a mirror needs no explanation. Above it, both sides spend time to find the cause and the backlog.
    static let ordinaryLagMax = 10 * tick
    /// The time for which a promotion waits for an answer, or for further entries. It allows for a few new connections.
    static let promotionTimeout: Int64 = 10_000_000_000
}
