import CLockstep
import Glibc
import Testing

@testable import LockstepFabric

@Suite("Shared-memory doorbells", .timeLimit(.minutes(2)))
struct DoorbellTests {
    private let pair: Pair
    private let taker: NodeFabric
    private let ringer: NodeFabric
    private let toTaker = PeerSet([Peer(0)])

    init() throws {
        pair = try Pair(name: "doorbells")
        taker = pair.fabric(0)
        ringer = pair.fabric(1)
    }

    @Test("Doorbells are received once each, in the order in which they were rung")
    func order() {
        for doorbell in [3, 1, 1, 0, Doorbell.all - 1] { ring(doorbell) }
        #expect(taken() == [3, 1, 1, 0, Doorbell.all - 1])
        #expect(taken().isEmpty)
        ring(7)
        #expect(taken() == [7])
    }

    @Test("A node does not receive its own doorbell")
    func ownDoorbells() {
        taker.notify(PeerSet([Peer(1)]), of: 5) { true }
        #expect(taken().isEmpty)
        #expect(taken(by: ringer) == [5])
    }

    @Test("Doorbells are kept up to the capacity of their buffer")
    func remembered() {
        for turn in 0..<3 {
            for doorbell in 0..<Doorbell.countMax { ring(doorbell) }
            #expect(taken() == Array(0..<Doorbell.countMax), "turn \(turn)")
        }
    }

    @Test(
        "A reader that misses doorbells is told to check every group",
        arguments: [1, 2, Doorbell.countMax, 5 * Doorbell.countMax])
    func lapped(excess: Int) {
        ring(1)
        #expect(taken() == [1])
        for _ in 0..<Doorbell.countMax + excess { ring(2) }
        #expect(taken().contains(Doorbell.all))
        #expect(taken().isEmpty)
        ring(3)
        #expect(taken() == [3])
    }

    @Test("Data written before a doorbell is visible when the doorbell is received")
    func concurrent() async throws {
        let pair = pair
        let last = 50_000 as UInt64
        async let ringing: Void = onThread {
            let ringer = pair.fabric(1)
            for count in 1...last {
                ringer.region.storeReleasing(count, at: pair.offset)
                ringer.notify(PeerSet([Peer(0)]), of: Int(count)) { true }
            }
        }
        let isInOrder = await onThread { Self.takeAll(below: last, by: pair.fabric(0), at: pair.offset) }
        await ringing
        #expect(isInOrder)
    }

    /// Takes doorbells up to the last one, or one that stands for it. Returns false if one arrived before its data.
    private static func takeAll(below last: UInt64, by taker: NodeFabric, at offset: Int) -> Bool {
        let peerRegion = taker.peerRegion(of: Peer(1))
        var highest = 0 as UInt64
        var isInOrder = true
        while highest < last {
            taker.takeDoorbells { doorbell in
                let seen = peerRegion.loadAcquiring(offset)
                if doorbell == Doorbell.all {
                    highest = max(highest, seen)
                } else {
                    isInOrder = isInOrder && doorbell <= seen
                    highest = max(highest, UInt64(doorbell))
                }
            }
        }
        return isInOrder
    }

    // MARK: - Waking

    @Test("A doorbell wakes a parked peer only if the sender asks for it", arguments: [false, true])
    func wakesWhenNeeded(isNeeded: Bool) {
        let before = wakeWord
        var asked = 0
        taker.park(until: nil) {
            ringer.notify(toTaker, of: 1) {
                asked += 1
                return isNeeded
            }
            return true
        }
        #expect(asked == 1)
        #expect(wakeWord == before &+ (isNeeded ? 1 : 0))
        #expect(taken() == [1])
    }

    @Test("A doorbell does not try to wake a peer that is awake or not addressed")
    func asksOnlyForSleepers() {
        let before = wakeWord
        ringer.notify(toTaker, of: 1) {
            Issue.record("no peer sleeps")
            return true
        }
        taker.park(until: nil) {
            ringer.notify(PeerSet([Peer(2)]), of: 2) {
                Issue.record("the sleeping peer is not addressed")
                return true
            }
            return true
        }
        #expect(wakeWord == before)
    }

    @Test("A doorbell rung during the last check prevents the sleep")
    func duringLastLook() {
        taker.park(until: nil) {
            ring(4)
            return false
        }
        #expect(taken() == [4])
    }

    // MARK: - Helpers

    private func ring(_ doorbell: Int) { ringer.notify(toTaker, of: doorbell) { true } }

    private func taken() -> [Int] { taken(by: taker) }

    private func taken(by fabric: NodeFabric) -> [Int] {
        var doorbells: [Int] = []
        fabric.takeDoorbells { doorbells.append($0) }
        return doorbells
    }

    /// The word of the ringer on which the taker sleeps.
    private var wakeWord: UInt32 {
        pair.regions[1].region.futexWord(FabricChannel.polling.wakeOffset(for: Peer(0))).value
    }
}

@Suite("Wait sets", .timeLimit(.minutes(2)))
struct WaitSetTests {
    private let memory: SharedMemoryRegion
    private let offsets: [Int]

    init() throws {
        let memory = try SharedMemoryRegion(name: "wait-set", size: regionSize)
        self.memory = memory
        offsets = try (0..<3).map { _ in try memory.allocate(4) }
    }

    private var set: WaitSet { WaitSet(offsets.map { memory.region.peerRegion.watchedWord($0) }) }

    @Test("A wait set does not sleep on a word that has already changed", arguments: 0..<3)
    func changed(place: Int) {
        var set = set
        set.expectWhatIsThere()
        memory.region.futexWord(offsets[place]).raise()
        set.wait(until: nil)
        #expect(memory.region.peerRegion.watchedWord(offsets[place]).value == 1)
    }

    @Test("A wait set wakes when any of its words is raised", arguments: 0..<3)
    func woken(place: Int) async {
        let memory = memory
        let offset = offsets[place]
        let isAsleep = Flag()
        let words = offsets.map { memory.region.peerRegion.watchedWord($0) }
        async let sleeping: Void = onThread {
            var set = WaitSet(words)
            while words[place].value == 0 {
                set.expectWhatIsThere()
                isAsleep.set()
                if words[place].value == 0 { set.wait(until: nil) }
            }
        }
        await onThread {
            while !isAsleep.isSet { sched_yield() }
            memory.region.futexWord(offset).raise()
            memory.region.futexWord(offset).wake()
        }
        await sleeping
    }

    @Test("A wait set wakes at its deadline when no word changes")
    func deadline() async {
        let words = offsets.map { memory.region.peerRegion.watchedWord($0) }
        let deadline = lockstep_monotonic_ns() + 1_000_000
        await onThread {
            let set = WaitSet(words)
            while lockstep_monotonic_ns() < deadline { set.wait(until: deadline) }
        }
        #expect(words.allSatisfy { $0.value == 0 })
    }
}
