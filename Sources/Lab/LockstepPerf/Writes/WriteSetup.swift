/// The options for measuring one-sided writes between two members, as the parent passes them on.
struct WriteSetup: Equatable {
    /// The sizes of a round-trip write and of a bulk write, in bytes.
    var size: Int
    var bulkSize: Int
    var seconds: Double
    var pollers = 1
    var fabric = PerfFabric.sharedMemory

    /// The number of members: the writer and its target.
    static let members = 2
    static let sizeMax = 4096
    static let bulkSizeMax = 4 << 20
    /// The limits on the writes in flight. The ring has room for two of the largest.
    private static let ringBytesMax = 8 << 20
    private static let slotsMax = 128
    /// The limit on the length of a part, in seconds. A longer part adds nothing, and would occupy the poller too long.
    private static let partMax = 1.0

    /// The setup as a member's command-line arguments.
    var arguments: [String] {
        [
            "--size", "\(size)", "--bulk-size", "\(bulkSize)", "--seconds", "\(seconds)", "--pollers", "\(pollers)",
        ]
    }

    /// The number of writes that may be in flight, each to its own slot.
    var slots: Int { max(2, min(Self.slotsMax, Self.ringBytesMax / bulkSize)) }

    var ringBytes: Int { slots * bulkSize }

    /// The number of writes that one update of the counter publishes.
    var batch: Int { max(1, slots / 8) }

    var regionBytes: Int { 1 << 30 }

    /// Rounds that count; one before them warms up.
    var rounds: Int { max(MulticastPlan.rounds, Int((seconds / Self.partMax).rounded(.up))) }

    /// The duration of each part of a round.
    var partNanoseconds: Int64 { max(5_000_000, Int64(seconds / Double(rounds) * 1e9)) }
}
