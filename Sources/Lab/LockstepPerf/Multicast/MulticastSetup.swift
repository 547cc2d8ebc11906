/// The options of a multicast measurement, as the parent passes them to the members.
struct MulticastSetup: Equatable {
    var members: Int
    var senders: Int
    var size: Int
    var seconds: Double
    var groups: Int
    var order: PerfOrder
    var ringBytes: Int
    var pollers = 1
    var fabric = PerfFabric.sharedMemory
    /// True if messages are sent one by one, as calls are, and not many together.
    var areSingle = false

    /// The setup as a member's command-line arguments.
    var arguments: [String] {
        [
            "--senders", "\(senders)", "--size", "\(size)", "--seconds", "\(seconds)", "--groups", "\(groups)",
            "--order", order.rawValue, "--ring-bytes", "\(ringBytes)", "--pollers", "\(pollers)",
        ]
    }

    /// Returns the default ring size per sender. With three members on two cores, a single sender is twice as fast with
    /// 8 MiB as with 1 MiB; several senders are fastest if all their rings fit in the caches.
    static func ringBytes(senders: Int) -> Int {
        let share = (8 << 20) / max(1, senders)
        return max(1 << 20, 1 << (Int.bitWidth - 1 - share.leadingZeroBitCount))
    }

    /// Messages that a sender posts at once: about a quarter of its ring, headers included.
    var batch: Int { max(1, ringBytes / 4 / (16 + (size + 15) & ~15)) }

    /// The size of the message that marks a sender's end; no other message has this size.
    var markSize: Int { size == 0 ? 8 : 0 }

    /// The memory that a member needs for its rings and groups.
    var regionBytes: Int { max(1 << 30, 6 * ringBytes + groups * 2 * PerfLimits.idleRingBytes + 1 << 23) }
}
