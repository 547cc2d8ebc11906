import CLockstep
import LockstepFabric

/// Measures the bandwidth from one member to another, with one large write in flight for each slot.
///
/// Over a network, the bytes stay the same but for a number at the end of each write, as perftest does it. Where memory
/// is shared, only filling and reading them can be measured.
struct WriteBandwidth {
    private let words: BenchmarkWords
    private let setup: WriteSetup
    private let start: Int
    private let slots: UInt64
    private let batch: UInt64
    private let peer: Peer
    private let other: PeerSet

    /// - Parameter start: The offset of the first slot, in the region of each member.
    init(_ words: BenchmarkWords, _ setup: WriteSetup, at start: Int) {
        self.words = words
        self.setup = setup
        self.start = start
        slots = UInt64(setup.slots)
        batch = UInt64(setup.batch)
        peer = Peer(1 - words.memory.rank)
        other = PeerSet([peer])
    }

    /// Writes or reads for a time. Returns the tally of writes made or seen, and the writer's elapsed time.
    func run(part: UInt64, nanoseconds: Int64) -> (tally: Tally, nanoseconds: UInt64) {
        let start = lockstep_monotonic_ns()
        let tally = words.memory.rank == 0 ? write(until: start + nanoseconds, part) : read(part)
        return (tally, UInt64(lockstep_monotonic_ns() - start))
    }

    // MARK: - The writer

    private func write(until deadline: Int64, _ part: UInt64) -> Tally {
        let consumed = words.memory.offset(of: .consumed)
        let peerRegion = words.fabric.peerRegion(of: peer)
        let first = words.get(.written, of: 0)
        var tally = Tally()
        var written = first
        while lockstep_monotonic_ns() < deadline {
            words.yieldThenSleep { peerRegion.loadAcquiring(consumed) + slots >= written + batch }
            for _ in 0..<batch {
                written += 1
                tally.add(Tally(messages: 1, sum: fill(written)))
                words.fabric.push(slot(written), to: other)
            }
            words.set(.written, written)
            words.wake(other)
        }
        words.set(.ended, part)
        words.wake(other)
        words.yieldThenSleep { peerRegion.loadAcquiring(consumed) == written }
        return tally
    }

    /// Makes a write differ from all earlier ones, and returns the value that its reader must find.
    private func fill(_ number: UInt64) -> UInt64 {
        let slot = slot(number)
        guard setup.fabric == .sharedMemory else {
            words.fabric.region.storeReleasing(number, at: slot.upperBound - 8)
            return number
        }
        let bytes = words.fabric.region.bytes(slot)
        return Payload.fill(bytes, messageSize: bytes.count, stride: bytes.count, firstNumber: number)
    }

    // MARK: - The reader

    private func read(_ part: UInt64) -> Tally {
        let writtenWord = words.memory.offset(of: .written)
        let endedWord = words.memory.offset(of: .ended)
        let peerRegion = words.fabric.peerRegion(of: peer)
        var consumed = words.get(.consumed, of: 1)
        var tally = Tally()
        while true {
            // Load the end mark first: if it is set, the count loaded next is complete.
            let isOver = peerRegion.loadAcquiring(endedWord) >= part
            let written = peerRegion.loadAcquiring(writtenWord)
            if consumed == written {
                if isOver { return tally }
                words.yieldThenSleep {
                    peerRegion.loadAcquiring(writtenWord) != consumed || peerRegion.loadAcquiring(endedWord) >= part
                }
            }
            while consumed < written {
                consumed += 1
                tally.add(Tally(messages: 1, sum: sum(consumed, in: peerRegion)))
            }
            words.set(.consumed, consumed)
            words.wake(other)
        }
    }

    private func sum(_ number: UInt64, in peerRegion: PeerRegion) -> UInt64 {
        let slot = slot(number)
        guard setup.fabric == .sharedMemory else { return peerRegion.loadAcquiring(slot.upperBound - 8) }
        let bytes = peerRegion.bytes(slot)
        return Payload.sum(bytes, messageSize: bytes.count, stride: bytes.count)
    }

    /// Returns the byte range of a write. Writes are numbered from 1.
    private func slot(_ number: UInt64) -> Range<Int> {
        let lower = start + Int(number % slots) * setup.bulkSize
        return lower..<lower + setup.bulkSize
    }
}
