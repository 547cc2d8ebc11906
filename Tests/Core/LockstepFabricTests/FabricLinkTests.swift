import Testing

@testable import LockstepFabric

@Suite("Fabric links", .timeLimit(.minutes(2)))
struct FabricLinkTests {
    @Test("A running fabric accepts new links and reuses the slot of a former peer")
    func reuse() throws {
        let pair = try Pair(name: "links")
        let fabric = NodeFabric(own: pair.regions[0], me: Peer(0))
        let other = pair.fabric(1)
        pair.raise(to: 1, on: other, of: 1)
        fabric.connect(Peer(1), pair.memories[1])
        #expect(doorbells(of: fabric) == [0])
        let former = fabric.disconnect(Peer(1))
        #expect(former === pair.memories[1])
        let next = try Pair(name: "next")
        let later = next.fabric(1)
        for value in 1...2 as ClosedRange<UInt64> { next.raise(to: value, on: later, of: 1) }
        fabric.connect(Peer(1), next.memories[1])
        #expect(fabric.peerRegion(of: Peer(1)).loadAcquiring(next.offset) == 2)
        #expect(doorbells(of: fabric) == [0, 0])
    }

    @Test("Disconnecting a peer leaves the other links in place")
    func places() throws {
        let pairs = try (0..<3).map { try Pair(name: "places-\($0)") }
        let peerMemories = Dictionary(uniqueKeysWithValues: pairs.enumerated().map { (Peer($0 + 1), $1.memories[1]) })
        let fabric = NodeFabric(own: pairs[0].regions[0], me: Peer(0), memories: peerMemories)
        for (index, pair) in pairs.enumerated() { pair.regions[1].region.store(UInt64(index), at: pair.offset) }
        _ = fabric.disconnect(Peer(2))
        #expect(fabric.peerRegion(of: Peer(1)).loadAcquiring(pairs[0].offset) == 0)
        #expect(fabric.peerRegion(of: Peer(3)).loadAcquiring(pairs[0].offset) == 2)
        fabric.connect(Peer(2), pairs[1].memories[1])
        #expect(fabric.peerRegion(of: Peer(2)).loadAcquiring(pairs[0].offset) == 1)
    }

    @Test("A link wakes only the thread of its own channel")
    func channels() async throws {
        let pair = try Pair(name: "channels")
        let poller = pair.fabric(0)
        async let woken: Void = onThread { pair.await(1, on: pair.fabric(0, .membership), of: 0) }
        await onThread { pair.awaitParked(0, .membership) }
        let pollerWord = pair.regions[1].region.futexWord(FabricChannel.polling.wakeOffset(for: Peer(0)))
        await onThread { pair.raise(to: 1, on: pair.fabric(1, .membership), of: 1) }
        await woken
        #expect(pollerWord.value == 0)
        #expect(doorbells(of: poller).isEmpty)
    }

    @Test("A repeated doorbell is omitted while the peer keeps polling that group")
    func watchedDoorbells() throws {
        let pair = try Pair(name: "standing", .copied)
        let pusher = pair.fabric(0)
        let looker = pair.fabric(1)
        func push(_ doorbell: Int) {
            pusher.push(pair.offset..<pair.offset + 8, to: PeerSet([Peer(1)]))
            pusher.notify(PeerSet([Peer(1)]), of: doorbell) { true }
        }
        push(3)
        #expect(doorbells(of: looker) == [3] && looker.watchedDoorbells == [3])
        push(3)
        #expect(doorbells(of: looker).isEmpty && looker.watchedDoorbells == [3])
        push(4)
        push(3)
        #expect(doorbells(of: looker) == [3, 4, 3] && looker.watchedDoorbells == [3])
        // A push without a doorbell, just before another doorbell rings, is checked as well.
        push(3)
        push(4)
        #expect(doorbells(of: looker) == [3, 4] && looker.watchedDoorbells == [4])
        // The reader does not keep polling `Doorbell.all`.
        for _ in 0..<2 { push(Doorbell.all) }
        #expect(doorbells(of: looker) == [4, Doorbell.all, Doorbell.all] && looker.watchedDoorbells.isEmpty)
        for _ in 0..<20 { for doorbell in [5, 6] { push(doorbell) } }
        #expect(doorbells(of: looker).contains(Doorbell.all) && looker.watchedDoorbells == [6])
        _ = looker.disconnect(Peer(0))
        #expect(looker.watchedDoorbells.isEmpty)
    }

    private func doorbells(of fabric: NodeFabric) -> [Int] {
        var doorbells: [Int] = []
        fabric.takeDoorbells { doorbells.append($0) }
        return doorbells
    }
}
