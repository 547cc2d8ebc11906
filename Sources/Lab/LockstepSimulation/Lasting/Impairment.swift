/// The effects of a lasting fault on the disks and the channels of a world. Times are by the clock of the simulation.
struct Impairment {
    let fault: LastingScenario.Fault
    /// The faulty node.
    let node: Int
    /// The other nodes. A fault of single links strikes the links to the first of them.
    let others: [Int]
    let began: Int64
    let random: SharedRandom

    private static let slowSyncTimes = 2_500...3_500
    private static let packetBytes = 1_400
    private static let lossOneIn = 10
    /// The delay of a packet that is lost once, and the longest delay: twice the failure timeout.
    private static let retransmissionTime: Int64 = 1_000
    private static let lossDelayMax: Int64 = 8_000

    /// The nodes that the members may leave out. No member can tell which end of a single dead channel is at fault.
    var blamed: [Int] {
        switch fault {
        case .allDisksSlow: []
        case .deadChannel: [node, others[0]]
        case .slowDisk, .lossyLink, .blackHole, .throttled, .cutLinks: [node]
        }
    }

    /// Draws the additional time of a sync; nil if the node's disk is healthy.
    func syncDelay(at index: Int) -> Int64? {
        guard fault == .allDisksSlow || fault == .slowDisk && index == node else { return nil }
        return Int64(random.pick(Self.slowSyncTimes))
    }

    /// Draws the time until the last packet of some bytes has been sent successfully.
    func lossDelay(ofBytes count: Int, between one: Int, _ other: Int) -> Int64 {
        guard fault == .lossyLink, one == node || other == node else { return 0 }
        var longest: Int64 = 0
        for _ in 0...count / Self.packetBytes where random.oneIn(Self.lossOneIn) {
            var delay = Self.retransmissionTime
            while delay < Self.lossDelayMax, random.oneIn(Self.lossOneIn) { delay *= 2 }
            longest = max(longest, delay)
        }
        return longest
    }

    func blocksData(from sender: Int, to receiver: Int, openedAt: Int64) -> Bool {
        guard sender == node else { return false }
        return fault == .blackHole || fault == .deadChannel && receiver == others[0] && openedAt <= began
    }

    func dropsMessage(ofBytes count: Int, from sender: Int) -> Bool {
        fault == .blackHole && sender == node && count > Self.packetBytes
    }

    func cuts(_ one: Int, _ other: Int) -> Bool {
        guard fault == .cutLinks, one == node || other == node else { return false }
        return others.prefix(2).contains(one == node ? other : one)
    }
}
