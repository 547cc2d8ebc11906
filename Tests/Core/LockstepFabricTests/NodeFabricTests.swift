import CLockstep
import Testing

@testable import LockstepFabric

/// A lost wake-up shows as a test that never ends; the limit ends it.
@Suite("The shared-memory fabric", .timeLimit(.minutes(2)))
struct NodeFabricTests {
    @Test("A node's own peer region is the region that it writes")
    func ownPeerRegion() throws {
        let pair = try Pair(name: "own")
        let fabric = pair.fabric(0)
        fabric.region.store(5, at: pair.offset)
        #expect(fabric.peerRegion(of: Peer(0)).loadAcquiring(pair.offset) == 5)
        #expect(fabric.peerRegion(of: Peer(1)).loadAcquiring(pair.offset) == 0)
    }

    @Test("A doorbell wakes a parked peer")
    func doorbellWakes() async throws {
        let pair = try Pair(name: "push")
        async let sleeper: Void = onThread { pair.await(1, on: pair.fabric(0), of: 0) }
        await onThread {
            pair.awaitParked(0)
            pair.raise(to: 1, on: pair.fabric(1), of: 1)
        }
        await sleeper
    }

    @Test("A thread wakes a parked poller of its own process")
    func wakerWakes() async throws {
        let pair = try Pair(name: "waker")
        let hasWork = Flag()
        let waker = pair.regions[0].waker()
        async let sleeper: Void = onThread {
            let fabric = pair.fabric(0)
            while !hasWork.isSet { fabric.park(until: nil) { hasWork.isSet } }
        }
        await onThread {
            pair.awaitParked(0)
            hasWork.set()
            waker.wake()
        }
        await sleeper
    }

    @Test("A poller announces its sleep before the last check, and stays awake if it finds work")
    func lastLook() throws {
        let pair = try Pair(name: "look")
        let parked = pair.regions[0].region.futexWord(FabricChannel.polling.parkedOffset)
        var wasParked = false
        pair.fabric(0).park(until: nil) {
            wasParked = parked.value == 1
            return true
        }
        #expect(wasParked)
        #expect(parked.value == 0)
    }

    @Test("A node sees the cores that its peers want while they are awake")
    func wantedCores() async throws {
        let pair = try Pair(name: "cores")
        let one = pair.fabric(0)
        let other = pair.fabric(1)
        #expect(one.coresWantedByPeers(beside: 3).isEmpty, "it has wanted none yet")
        #expect(other.coresWantedByPeers(beside: 0) == [3])
        #expect(one.coresWantedByPeers(beside: 3) == [0])
        one.park(until: nil) {
            #expect(other.coresWantedByPeers(beside: 0).isEmpty)
            return true
        }
        #expect(other.coresWantedByPeers(beside: 0) == [3])
    }

    @Test("A parked poller wakes at its deadline, even one in the past", arguments: [-1_000_000_000, 0, 2_000_000])
    func deadline(delay: Int64) async throws {
        let pair = try Pair(name: "deadline")
        let deadline = lockstep_monotonic_ns() + delay
        await onThread { pair.fabric(0).park(until: deadline) { false } }
        #expect(lockstep_monotonic_ns() >= deadline)
    }

    @Test("A poller does not spin while a peer fails to acknowledge its parking")
    func deafPeer() async throws {
        let region = try SharedMemoryRegion(name: "deaf", size: regionSize)
        let memory = DeafMemory(try RegionCopy(size: regionSize))
        let looks = await onThread {
            let fabric = NodeFabric(own: region, me: Peer(0), memories: [Peer(1): memory])
            let end = lockstep_monotonic_ns() + 100_000_000
            var looks = 0
            while lockstep_monotonic_ns() < end {
                fabric.park(until: nil) {
                    looks += 1
                    return false
                }
            }
            return looks
        }
        #expect(looks < 200)
    }

    @Test("A poller does not sleep through a push during its last check")
    func pushDuringLastLook() throws {
        let pair = try Pair(name: "race")
        let sleeper = pair.fabric(0)
        let pusher = pair.fabric(1)
        sleeper.park(until: nil) {
            pair.raise(to: 1, on: pusher, of: 1)
            return false
        }
        #expect(sleeper.peerRegion(of: Peer(1)).loadAcquiring(pair.offset) == 1)
    }

    @Test("Two peers lose none of 20,000 wake-ups each way")
    func pingPong() async throws {
        let pair = try Pair(name: "ping-pong")
        let rounds = 1...20_000 as ClosedRange<UInt64>
        async let answering: Void = onThread {
            let fabric = pair.fabric(1)
            for round in rounds {
                pair.await(round, on: fabric, of: 1)
                pair.raise(to: round, on: fabric, of: 1)
            }
        }
        await onThread {
            let fabric = pair.fabric(0)
            for round in rounds {
                pair.raise(to: round, on: fabric, of: 0)
                pair.await(round, on: fabric, of: 0)
            }
        }
        await answering
        #expect(pair.memories.allSatisfy { $0.peerRegion.loadAcquiring(pair.offset) == rounds.upperBound })
    }

    @Test("The host's kernel supports the fabric")
    func kernel() throws { try NodeFabric.checkKernel() }
}

@Suite("Peer sets")
struct PeerSetTests {
    @Test("A peer set holds peers 0 to 63 and lists them in order")
    func members() {
        var set = PeerSet([Peer(63), Peer(0), Peer(7)])
        set.insert(Peer(8))
        set.insert(Peer(7))
        #expect(set.map(\.index) == [0, 7, 8, 63])
        #expect(set.contains(Peer(63)) && !set.contains(Peer(62)))
        #expect(Array(PeerSet()).isEmpty)
    }
}

/// The memory of a peer that never answers.
private final class DeafMemory: RemoteMemory {
    private let memory: RegionCopy

    init(_ memory: RegionCopy) { self.memory = memory }

    var peerRegion: PeerRegion { memory.peerRegion }
    var pollers: Int { 1 }
    var isOpen: Bool { true }
    func open(_ channel: FabricChannel, from own: SharedMemoryRegion) -> any RemoteLink { Link() }
    func close() {}

    private final class Link: RemoteLink {
        func push(_ range: Range<Int>) {}
        func flush(waking isWaking: Bool) {}
        func poll() {}
        func prepareToPark() -> Bool { false }
        func close() {}
    }
}
