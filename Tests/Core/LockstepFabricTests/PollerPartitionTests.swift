import Testing

@testable import LockstepFabric

/// Threads of two nodes with several pollers each.
@Suite("Poller partitions", .timeLimit(.minutes(1)))
struct PollerPartitionTests {
    static let counts = [(1, 1), (2, 2), (1, 2), (4, 1), (2, 8)]

    @Test(
        "A partition's doorbell reaches the poller that owns it, for any mix of poller counts",
        arguments: FabricKind.allCases, counts)
    func threads(kind: FabricKind, counts: (Int, Int)) async throws {
        let pair = try Pair(name: "partitions", kind, pollers: [counts.0, counts.1])
        let offsets = try (0..<PollerPartition.count).map { _ in try pair.regions.map { try $0.allocate(8) }[0] }
        async let pushing: Void = onThread {
            let fabrics = (0..<counts.0).map { pair.fabric(0, .poller($0)) }
            for (partition, offset) in offsets.enumerated() {
                let fabric = fabrics[partition % counts.0]
                fabric.region.storeReleasing(1, at: offset)
                fabric.push(offset..<offset + 8, to: PeerSet([Peer(1)]), on: partition)
                fabric.notify(PeerSet([Peer(1)]), of: partition, on: partition, delaying: PeerSet()) { true }
            }
            awaitAll(offsets, on: fabrics)
        }
        let heard = await onThread {
            let fabrics = (0..<counts.1).map { pair.fabric(1, .poller($0)) }
            var heard = [Set<Int>](repeating: [], count: fabrics.count)
            var isHeard = false
            while !isHeard {
                for (poller, fabric) in fabrics.enumerated() { fabric.takeDoorbells { heard[poller].insert($0) } }
                isHeard = offsets.indices.allSatisfy { heard[$0 % counts.1].contains($0) }
            }
            for (partition, offset) in offsets.enumerated() {
                let fabric = fabrics[partition % counts.1]
                while fabric.peerRegion(of: Peer(0)).loadAcquiring(offset) == 0 { fabric.takeDoorbells { _ in } }
                fabric.region.storeReleasing(1, at: offset)
                fabric.push(offset..<offset + 8, to: PeerSet([Peer(0)]), on: partition)
                fabric.notify(PeerSet([Peer(0)]), of: partition, on: partition, delaying: PeerSet()) { true }
            }
            return heard
        }
        await pushing
        // A doorbell reaches its partition's thread. If the sender has fewer pollers, other threads may receive it too.
        for partition in offsets.indices { #expect(heard[partition % counts.1].contains(partition)) }
        if counts.0 >= counts.1 {
            for (poller, doorbells) in heard.enumerated() { #expect(doorbells.allSatisfy { $0 % counts.1 == poller }) }
        }
    }

    @Test("A partition wakes only the thread that owns it", arguments: FabricKind.allCases, counts)
    func wakes(kind: FabricKind, counts: (Int, Int)) async throws {
        for partition in [0, 3, 6] {
            let pair = try Pair(name: "wakes", kind, pollers: [counts.0, counts.1])
            let offset = try pair.regions.map { try $0.allocate(8) }[0]
            let mine = FabricChannel.poller(partition % counts.0)
            let theirs = FabricChannel.poller(partition % counts.1)
            async let sleeping: Void = onThread {
                let fabric = pair.fabric(1, theirs)
                sleep(on: fabric, until: fabric.peerRegion(of: Peer(0)), at: offset)
                fabric.region.storeReleasing(1, at: offset)
                fabric.push(offset..<offset + 8, to: PeerSet([Peer(0)]), on: partition)
                fabric.notify(PeerSet([Peer(0)]), of: partition, on: partition, delaying: PeerSet()) { true }
            }
            await onThread {
                let fabric = pair.fabric(0, mine)
                pair.awaitParked(1, theirs)
                fabric.region.storeReleasing(1, at: offset)
                fabric.push(offset..<offset + 8, to: PeerSet([Peer(1)]), on: partition)
                fabric.notify(PeerSet([Peer(1)]), of: partition, on: partition, delaying: PeerSet()) { true }
                sleep(on: fabric, until: fabric.peerRegion(of: Peer(1)), at: offset)
            }
            await sleeping
        }
    }

    private func sleep(on fabric: NodeFabric, until peerRegion: PeerRegion, at offset: Int) {
        while peerRegion.loadAcquiring(offset) == 0 {
            fabric.park(until: nil) { peerRegion.loadAcquiring(offset) != 0 }
        }
    }

    /// Looks at each word on the thread that has its partition, until all are there.
    private func awaitAll(_ offsets: [Int], on fabrics: [NodeFabric]) {
        for (partition, offset) in offsets.enumerated() {
            let fabric = fabrics[partition % fabrics.count]
            while fabric.peerRegion(of: Peer(1)).loadAcquiring(offset) == 0 { fabric.takeDoorbells { _ in } }
        }
    }
}
