import CLockstep
import Glibc
import LockstepFabric

/// Writes between the two members of a cluster, and checks the writes as the protocol relies on them: when a counter has
/// arrived, the data that was written before it must be there too.
struct WriteTrial {
    /// A series of writes of one size.
    struct Series: Sendable {
        let byteCount: Int
        /// The most writes that the reader has not confirmed.
        var window = 1
        /// The distance between the words that are filled and checked, in bytes.
        var stride = 8
        /// The time for which the writer goes on after its first write.
        var nanoseconds: Int64 = 0
    }

    /// The outcome of a series.
    struct Tally: Sendable {
        /// The writes of this member.
        var writes: UInt64 = 0
        /// The time until the other member had confirmed those writes.
        var nanoseconds: Int64 = 0
        /// The writes in both directions whose data was wrong when their counter had arrived.
        var faults: UInt64 = 0
    }

    /// The other member has stopped answering.
    struct Stall: Error {
        let byteCount: Int
    }

    /// The counters that each member publishes. They run on from one series to the next.
    private enum Counter: Int, CaseIterable {
        case written, confirmed, faults, seriesWritten, seriesRead
    }

    /// The most bytes in the window of a series.
    static let windowBytesMax = 4 << 20
    /// The bytes that the trial needs in each member's region.
    static let byteCount = windowBytesMax + Counter.allCases.count * cacheLineBytes
    private static let cacheLineBytes = 64

    let fabric: any Fabric
    let rank: Int
    /// The offset of the trial's memory, the same in both regions.
    let start: Int
    /// The longest wait for the other member, in nanoseconds.
    var timeout: Int64 = 10_000_000_000

    private var peer: Peer { Peer(1 - rank) }

    /// Runs a series in one direction and then in the other. Both members must run the same series in the same order.
    func run(_ series: Series) throws(Stall) -> Tally {
        precondition(series.window * series.byteCount <= Self.windowBytesMax, "a window must fit the trial's memory")
        var faults: UInt64 = 0
        if rank == 1 { faults = try read(series) }
        var tally = try write(series)
        if rank == 0 { faults = try read(series) }
        tally.faults += faults
        return tally
    }

    private func write(_ series: Series) throws(Stall) -> Tally {
        let first = own(.written)
        let formerFaults = theirs(.faults)
        let began = lockstep_monotonic_ns()
        var number = first
        repeat {
            number += 1
            try wait(in: series) { theirs(.confirmed) + UInt64(series.window) >= number }
            let slot = slot(of: number, in: series)
            for offset in words(of: slot, in: series) { fabric.region.store(number, at: offset) }
            fabric.push(slot, to: PeerSet([peer]))
            publish(.written, number)
        } while lockstep_monotonic_ns() - began < series.nanoseconds
        try wait(in: series) { theirs(.confirmed) == number }
        let nanoseconds = lockstep_monotonic_ns() - began
        publish(.seriesWritten, own(.seriesWritten) + 1)
        try wait(in: series) { theirs(.seriesRead) == own(.seriesWritten) }
        return Tally(writes: number - first, nanoseconds: nanoseconds, faults: theirs(.faults) - formerFaults)
    }

    /// Checks the other member's writes, and returns the number of faults.
    private func read(_ series: Series) throws(Stall) -> UInt64 {
        let peerRegion = fabric.peerRegion(of: peer)
        let formerFaults = own(.faults)
        while true {
            let confirmed = own(.confirmed)
            try wait(in: series) { theirs(.written) > confirmed || theirs(.seriesWritten) > own(.seriesRead) }
            let written = theirs(.written)
            guard written > confirmed else { break }
            // The newest bytes come first, because they are the most likely to be missing.
            for number in (confirmed + 1...written).reversed() {
                let offsets = words(of: slot(of: number, in: series), in: series)
                if offsets.contains(where: { peerRegion.loadAcquiring($0) != number }) {
                    publish(.faults, own(.faults) + 1)
                }
            }
            publish(.confirmed, written)
        }
        publish(.seriesRead, own(.seriesRead) + 1)
        return own(.faults) - formerFaults
    }

    private func slot(of number: UInt64, in series: Series) -> Range<Int> {
        let offset = start + Int(number % UInt64(series.window)) * series.byteCount
        return offset..<offset + series.byteCount
    }

    /// Returns the offsets of the words that carry a write's number, the last word first.
    private func words(of slot: Range<Int>, in series: Series) -> StrideThrough<Int> {
        stride(from: slot.upperBound - 8, through: slot.lowerBound, by: -series.stride)
    }

    private func offset(of counter: Counter) -> Int {
        start + Self.windowBytesMax + counter.rawValue * Self.cacheLineBytes
    }

    private func own(_ counter: Counter) -> UInt64 { fabric.region.load(offset(of: counter)) }

    private func theirs(_ counter: Counter) -> UInt64 { fabric.peerRegion(of: peer).loadAcquiring(offset(of: counter)) }

    private func publish(_ counter: Counter, _ value: UInt64) {
        let offset = offset(of: counter)
        fabric.region.storeReleasing(value, at: offset)
        fabric.push(offset..<offset + 8, to: PeerSet([peer]))
        fabric.flush(PeerSet([peer]))
    }

    /// Polls without sleeping: data that a counter has overtaken would arrive while the thread wakes up.
    private func wait(in series: Series, until isDone: () -> Bool) throws(Stall) {
        let looksPerYield = 256
        let deadline = lockstep_monotonic_ns() + timeout
        while lockstep_monotonic_ns() < deadline {
            fabric.poll()
            for _ in 0..<looksPerYield where isDone() { return }
            fabric.flush(PeerSet([peer]))
            sched_yield()
        }
        throw Stall(byteCount: series.byteCount)
    }
}
