/// The times of the protocol.
enum Pace {
    /// The interval of periodic work. Silence is counted in ticks, so that a process that was paused does not blame its peers.
    static let tickNanoseconds: Int64 = 100_000_000
    /// The interval of pings. Several pings fit into ``silentTicksMax``, so one late ping ends no connection.
    static let ticksPerPing = 3
    /// The silence after which a worker, a result server or the dispatcher counts as dead. A killed process is noticed at once.
    static let silentTicksMax = 15
    /// The silence after which a caller or a launcher counts as dead.
    static let absentTicksMax = 100
}
