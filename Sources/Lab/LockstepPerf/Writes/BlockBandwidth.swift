import CLockstep
import LockstepConsole
import LockstepFabric

/// Measures the bandwidth from one member's buffer into another member's buffer, which is how large values travel over RDMA.
///
/// The bytes stay the same but for a number at the end of each block, which the reader checks.
struct BlockBandwidth {
    private let words: BenchmarkWords
    private let setup: WriteSetup
    private let channel: any BlockChannel
    private let block: SharedMemoryBlock
    private let pin: PinnedBuffer
    private let other: PeerSet

    /// Pins a buffer. Returns nil if the fabric has no channel for blocks.
    init?(_ words: BenchmarkWords, _ setup: WriteSetup) throws {
        let peer = Peer(1 - words.memory.rank)
        guard let channel = words.fabric.blockChannel(to: peer) else { return nil }
        block = try SharedMemoryBlock(name: "lockstep-perf", size: setup.ringBytes)
        guard let pin = channel.pinner.pin(block) else {
            throw ProgramFailure(
                "\(setup.ringBytes) bytes cannot be locked. Raise the limit with `ulimit -l unlimited`.")
        }
        self.words = words
        self.setup = setup
        self.channel = channel
        self.pin = pin
        other = PeerSet([peer])
    }

    /// Writes or reads for a time. Returns the number of blocks, and the writer's elapsed time.
    func run(part: UInt64, nanoseconds: Int64) throws -> (blocks: UInt64, nanoseconds: UInt64) {
        let target = pin.target(of: UnsafeRawBufferPointer(slot(0)))
        words.set(.blockAddress, target.address)
        words.set(.blockKey, UInt64(target.key))
        channel.exposures = [BlockExposure(message: part, view: 0, owner: pin)]
        defer { channel.exposures = [] }
        words.startTogether(part)
        let start = lockstep_monotonic_ns()
        let blocks = words.memory.rank == 0 ? write(until: start + nanoseconds, part) : try read(part)
        return (blocks, UInt64(lockstep_monotonic_ns() - start))
    }

    private func write(until deadline: Int64, _ part: UInt64) -> UInt64 {
        let target = RemoteAddress(address: words.get(.blockAddress, of: 1), key: UInt32(words.get(.blockKey, of: 1)))
        let first = channel.written
        while lockstep_monotonic_ns() < deadline {
            words.look { channel.written - words.get(.blocksTaken, of: 1) < setup.slots }
            let number = channel.written + 1
            slot(number).storeBytes(of: number, toByteOffset: setup.bulkSize - 8, as: UInt64.self)
            // If the device's queue is full, the next round writes the same block.
            _ = channel.write(
                UnsafeRawBufferPointer(slot(number)), of: pin, to: target.advanced(by: offset(of: number)))
        }
        words.set(.blocksWritten, channel.written)
        words.set(.ended, part)
        words.wake(other)
        words.look { words.get(.blocksTaken, of: 1) == channel.written }
        return channel.written - first
    }

    private func read(_ part: UInt64) throws -> UInt64 {
        let first = words.get(.blocksTaken, of: 1)
        var taken = first
        var isOver: Bool { words.get(.ended, of: 0) >= part && channel.arrived == words.get(.blocksWritten, of: 0) }
        repeat {
            words.look { channel.arrived - taken >= setup.batch || isOver }
            while taken < channel.arrived {
                taken += 1
                guard slot(taken).load(fromByteOffset: setup.bulkSize - 8, as: UInt64.self) == taken else {
                    throw ProgramFailure("Block \(taken) was not in memory at its completion. Please report it.")
                }
            }
            words.set(.blocksTaken, taken)
            words.fabric.flush(other)
        } while !isOver
        return taken - first
    }

    private func offset(of number: UInt64) -> Int { Int(number % UInt64(setup.slots)) * setup.bulkSize }

    private func slot(_ number: UInt64) -> UnsafeMutableRawBufferPointer {
        block.bytesToWrite(offset(of: number)..<offset(of: number) + setup.bulkSize)
    }
}
