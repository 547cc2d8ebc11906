import LockstepCoreTesting
import LockstepFabric
import LockstepSimulation
import Testing

@Suite("The simulated fabric")
struct SimulatedFabricTests {
    private let clock = VirtualClock()

    @Test("A simulated push arrives later, with the bytes it had when posted")
    func pushIsASnapshot() {
        let fabrics = connected()
        fabrics[0].region.store(1, at: 0)
        fabrics[0].push(0..<8, to: PeerSet([Peer(1)]))
        fabrics[0].region.store(2, at: 0)
        #expect(word(0, of: 0, at: fabrics[1]) == 0)
        runToRest()
        #expect(word(0, of: 0, at: fabrics[1]) == 1)
        #expect(fabrics[1].arrivedCount(from: 0) == 1)
    }

    @Test("Simulated pushes arrive in order even when their words do not", arguments: 1...50 as ClosedRange<UInt64>)
    func pushesStayInOrder(seed: UInt64) {
        let fabrics = connected(seed: seed)
        for count in 1...5 as ClosedRange<UInt64> {
            for offset in stride(from: 0, to: 512, by: 8) { fabrics[0].region.store(count, at: offset) }
            fabrics[0].push(8..<512, to: PeerSet([Peer(1)]))
            fabrics[0].push(0..<8, to: PeerSet([Peer(1)]))
        }
        while clock.runNext() {
            let vouched = word(0, of: 0, at: fabrics[1])
            for offset in stride(from: 8, to: 512, by: 8) {
                #expect(word(offset, of: 0, at: fabrics[1]) >= vouched)
            }
        }
        #expect(word(504, of: 0, at: fabrics[1]) == 5)
    }

    @Test("A doorbell wakes a parked node, and a push alone does not")
    func wakesTheParked() {
        let fabrics = connected()
        var wakeCount = 0
        fabrics[1].onWake = { wakeCount += 1 }
        fabrics[1].park(until: nil) { false }
        fabrics[0].push(0..<8, to: PeerSet([Peer(1)]))
        runToRest()
        #expect(wakeCount == 0 && fabrics[1].isParked)
        fabrics[0].notify(PeerSet([Peer(1)]), of: 3) { true }
        runToRest()
        #expect(wakeCount == 1 && !fabrics[1].isParked)
        #expect(takenDoorbells(at: fabrics[1]) == [3])
        #expect(takenDoorbells(at: fabrics[1]).isEmpty)
    }

    @Test("A needless wake-up is skipped only on a coherent network", arguments: [false, true])
    func needlessWake(isCoherent: Bool) {
        let fabrics = connected(isCoherent: isCoherent)
        fabrics[1].park(until: nil) { false }
        fabrics[0].notify(PeerSet([Peer(1)]), of: 1) { false }
        runToRest()
        #expect(fabrics[1].isParked == isCoherent)
        #expect(takenDoorbells(at: fabrics[1]) == [1])
    }

    @Test("A simulated doorbell arrives after earlier pushes", arguments: 1...50 as ClosedRange<UInt64>)
    func doorbellsComeBehindPushes(seed: UInt64) {
        let fabrics = connected(seed: seed)
        for count in 1...5 {
            fabrics[0].region.store(UInt64(count), at: 0)
            fabrics[0].push(0..<8, to: PeerSet([Peer(1)]))
            fabrics[0].notify(PeerSet([Peer(1)]), of: count) { true }
        }
        var taken: [Int] = []
        while clock.runNext() {
            taken += takenDoorbells(at: fabrics[1])
            #expect(word(0, of: 0, at: fabrics[1]) >= taken.last ?? 0)
        }
        #expect(taken == [1, 2, 3, 4, 5])
    }

    @Test("A push is visible at once on a coherent network")
    func coherentPush() {
        let fabrics = connected(isCoherent: true)
        fabrics[0].region.store(1, at: 504)
        fabrics[0].push(0..<512, to: PeerSet([Peer(1)]))
        #expect(word(504, of: 0, at: fabrics[1]) == 1)
        #expect(fabrics[1].arrivedCount(from: 0) == 1)
    }

    @Test("A node that finds work at its last check does not park")
    func lastLook() {
        let fabrics = connected()
        fabrics[1].park(until: nil) { true }
        #expect(!fabrics[1].isParked)
    }

    @Test("A parked node wakes at its current deadline, not at an earlier one")
    func deadline() {
        let fabrics = connected()
        fabrics[0].park(until: 100) { false }
        fabrics[0].wake()
        fabrics[0].park(until: 300) { false }
        while fabrics[0].isParked, clock.runNext() {}
        #expect(clock.now == 300)
    }

    private func connected(seed: UInt64 = 1, isCoherent: Bool = false) -> [SimulatedFabric] {
        var delays = SimulatedNetwork.Delays()
        delays.most = 50
        delays.tearOneIn = 1
        delays.spikeOneIn = 3
        let random = SharedRandom(SeededRandom(seed: seed))
        let network = SimulatedNetwork(
            nodeCount: 2, clock: clock, random: random, delays: delays, isCoherent: isCoherent
        )
        let fabrics = (0..<2).map { SimulatedFabric(me: $0, nodeCount: 2, regionSize: 512, network: network) }
        network.connect(fabrics)
        return fabrics
    }

    private func word(_ offset: Int, of peer: Int, at fabric: SimulatedFabric) -> UInt64 {
        fabric.peerRegion(of: Peer(peer)).loadAcquiring(offset)
    }

    private func takenDoorbells(at fabric: SimulatedFabric) -> [Int] {
        var doorbells: [Int] = []
        fabric.takeDoorbells { doorbells.append($0) }
        return doorbells
    }

    private func runToRest() {
        while clock.runNext() {}
    }
}
