import CLockstep
import Glibc
import Synchronization
import Testing

@testable import LockstepFabric

/// The guarantees of every fabric. A lost wake-up shows as a test that hangs until the time limit.
@Suite("Fabric guarantees", .timeLimit(.minutes(2)))
struct FabricPromiseTests {
    @Test("Two pushes become visible in order", arguments: FabricKind.allCases)
    func order(kind: FabricKind) async throws {
        let pair = try Pair(name: "order", kind)
        let flag = try pair.regions[0].allocate(8)
        let last = 20_000 as UInt64
        async let pushing: Void = onThread {
            let fabric = pair.fabric(0)
            for count in 1...last {
                fabric.region.storeReleasing(count, at: pair.offset)
                fabric.push(pair.offset..<pair.offset + 8, to: toSecond)
                fabric.region.storeReleasing(count, at: flag)
                fabric.push(flag..<flag + 8, to: toSecond)
                fabric.flush(toSecond)
            }
            awaitAnswer(on: fabric, at: pair.offset)
        }
        let isInOrder = await onThread {
            let fabric = pair.fabric(1)
            var isInOrder = true
            var seen = 0 as UInt64
            while seen < last {
                fabric.poll()
                seen = fabric.peerRegion(of: Peer(0)).loadAcquiring(flag)
                isInOrder = fabric.peerRegion(of: Peer(0)).loadAcquiring(pair.offset) >= seen && isInOrder
            }
            answer(on: fabric, at: pair.offset)
            return isInOrder
        }
        await pushing
        #expect(isInOrder)
    }

    @Test("A poller leaves two cores free for a peer over TCP", arguments: [(FabricKind.tcp, [5, 5]), (.copied, [])])
    func coresToReceive(kind: FabricKind, cores: [Int]) throws {
        let pair = try Pair(name: "cores", kind)
        #expect(pair.fabric(0).coresWantedByPeers(beside: 5) == cores)
    }

    @Test("A reader never sees a torn word", arguments: FabricKind.allCases)
    func wholeWords(kind: FabricKind) async throws {
        let pair = try Pair(name: "words", kind)
        let range = pair.offset + 8..<pair.offset + 8 + 512
        async let pushing: Void = onThread {
            let fabric = pair.fabric(0)
            for round in 1...5_000 as ClosedRange<UInt64> {
                for word in stride(from: range.lowerBound, to: range.upperBound, by: 8) {
                    fabric.region.storeReleasing(pattern(round % 255), at: word)
                }
                fabric.push(range, to: toSecond)
                fabric.flush(toSecond)
            }
            raise(on: fabric, at: pair.offset)
            awaitAnswer(on: fabric, at: pair.offset)
        }
        let areWhole = await onThread {
            let fabric = pair.fabric(1)
            let peerRegion = fabric.peerRegion(of: Peer(0))
            var areWhole = true
            while peerRegion.loadAcquiring(pair.offset) == 0 {
                fabric.poll()
                for word in stride(from: range.lowerBound, to: range.upperBound, by: 8) {
                    let value = peerRegion.loadAcquiring(word)
                    areWhole = areWhole && value == pattern(value & 0xFF)
                }
            }
            answer(on: fabric, at: pair.offset)
            return areWhole
        }
        await pushing
        #expect(areWhole)
    }

    @Test("A push carries the values that it was posted with", arguments: FabricKind.allCases.filter(\.carriesValues))
    func valuesAtPosting(kind: FabricKind) throws {
        let pair = try Pair(name: "values", kind)
        let flag = try pair.regions[0].allocate(8)
        let first = pair.fabric(0)
        let second = pair.fabric(1)
        first.region.storeReleasing(1, at: pair.offset)
        first.push(pair.offset..<pair.offset + 8, to: toSecond)
        first.region.storeReleasing(2, at: pair.offset)
        raise(on: first, at: flag)
        let peerRegion = second.peerRegion(of: Peer(0))
        while peerRegion.loadAcquiring(flag) == 0 { second.takeDoorbells { _ in } }
        #expect(peerRegion.loadAcquiring(pair.offset) == 1)
    }

    @Test(
        "A disconnected peer can no longer write to its peer region",
        arguments: FabricKind.allCases.filter(\.carriesValues))
    func fencing(kind: FabricKind) throws {
        let pair = try Pair(name: "fence", kind)
        let first = pair.fabric(0)
        let second = pair.fabric(1)
        let peerRegion = second.peerRegion(of: Peer(0))
        raise(on: first, at: pair.offset)
        while peerRegion.loadAcquiring(pair.offset) == 0 { second.takeDoorbells { _ in } }
        _ = second.disconnect(Peer(0))
        let before = peerRegion.loadAcquiring(pair.offset)
        for _ in 0..<100 { raise(on: first, at: pair.offset) }
        // If these pushes arrived at all, they would arrive before the answer on the other channel.
        let firstMember = pair.fabric(0, .membership)
        let secondMember = pair.fabric(1, .membership)
        let flag = try pair.regions[0].allocate(8)
        raise(on: firstMember, at: flag)
        while peerRegion.loadAcquiring(flag) == 0 { secondMember.takeDoorbells { _ in } }
        #expect(peerRegion.loadAcquiring(pair.offset) == before)
    }

    @Test("A flush delivers data without a doorbell", arguments: FabricKind.allCases)
    func silent(kind: FabricKind) throws {
        let pair = try Pair(name: "silent", kind)
        let first = pair.fabric(0)
        let second = pair.fabric(1)
        first.region.storeReleasing(1, at: pair.offset)
        first.push(pair.offset..<pair.offset + 8, to: toSecond)
        first.flush(toSecond)
        var doorbells: [Int] = []
        while second.peerRegion(of: Peer(0)).loadAcquiring(pair.offset) == 0 {
            second.takeDoorbells { doorbells.append($0) }
        }
        second.takeDoorbells { doorbells.append($0) }
        #expect(doorbells.isEmpty)
    }

    @Test("A delayed push arrives although its thread does nothing more", arguments: FabricKind.allCases)
    func delayed(kind: FabricKind) throws {
        let pair = try Pair(name: "delayed", kind)
        let first = pair.fabric(0)
        let second = pair.fabric(1)
        for count in 1...3 as ClosedRange<UInt64> {
            first.region.storeReleasing(count, at: pair.offset)
            first.push(pair.offset..<pair.offset + 8, to: toSecond)
            first.notify(toSecond, of: 7, on: 0, delaying: toSecond) { true }
            pair.await(count, on: second, of: 1)
        }
    }

    @Test("Doorbells arrive in order, or merge into one for all groups", arguments: FabricKind.allCases)
    func doorbells(kind: FabricKind) throws {
        let pair = try Pair(name: "doorbells", kind)
        let first = pair.fabric(0)
        let second = pair.fabric(1)
        for doorbell in [3, 1, 1, Doorbell.all - 1] { first.notify(toSecond, of: doorbell) { true } }
        var expected = [3, 1, 1, Doorbell.all - 1]
        // Each at least once.
        while !expected.isEmpty {
            for doorbell in taken(1, by: second) where doorbell == expected.first { expected.removeFirst() }
        }
        for _ in 0..<2 * Doorbell.countMax { first.notify(toSecond, of: 2) { true } }
        first.notify(toSecond, of: 5) { true }
        raise(on: first, at: pair.offset)
        while second.peerRegion(of: Peer(0)).loadAcquiring(pair.offset) == 0 {
            first.poll()
            second.poll()
        }
        #expect(taken(1, by: second).contains(Doorbell.all))
        first.notify(toSecond, of: 7) { true }
        while taken(1, by: second).last != 7 {}
    }

    @Test(
        "Two peers that wake each other in turn lose no wake-up", arguments: FabricKind.allCases,
        [FabricChannel.polling, .membership])
    func pingPong(kind: FabricKind, channel: FabricChannel) async throws {
        let pair = try Pair(name: "ping-pong", kind)
        let rounds = 1...2_000 as ClosedRange<UInt64>
        async let answering: Void = onThread {
            let fabric = pair.fabric(1, channel)
            for round in rounds {
                pair.await(round, on: fabric, of: 1)
                pair.raise(to: round, on: fabric, of: 1)
            }
        }
        await onThread {
            let fabric = pair.fabric(0, channel)
            for round in rounds {
                pair.raise(to: round, on: fabric, of: 0)
                pair.await(round, on: fabric, of: 0)
            }
        }
        await answering
        #expect(pair.memories.allSatisfy { $0.peerRegion.loadAcquiring(pair.offset) == rounds.upperBound })
    }

    @Test(
        "A thread with a peer on its host and a remote peer is woken by both, and by its own process",
        arguments: FabricKind.allCases.filter(\.carriesValues))
    func nearAndFar(kind: FabricKind) async throws {
        let pair = try Pair(name: "near-and-far", kind)
        let near = try SharedMemoryRegion(name: "near-and-far-2", size: regionSize)
        let shared = try FabricKind.sharedMemory.connect(pair.regions[0], near)
        _ = try near.allocate(8)
        let rounds = 1...500 as ClosedRange<UInt64>
        let seen = Atomic<UInt64>(0)
        async let sleeping: Void = onThread {
            let memories = [Peer(1): pair.memories[1], Peer(2): shared[1]]
            let fabric = NodeFabric(own: pair.regions[0], me: Peer(0), memories: memories)
            func sum() -> UInt64 {
                (0...2).reduce(0) { $0 + fabric.peerRegion(of: Peer($1)).loadAcquiring(pair.offset) }
            }
            while seen.load(ordering: .relaxed) < 3 * rounds.upperBound {
                fabric.park(until: nil) { sum() > seen.load(ordering: .relaxed) }
                seen.store(sum(), ordering: .releasing)
            }
        }
        await onThread {
            let far = pair.fabric(1)
            let close = NodeFabric(own: near, me: Peer(2), memories: [Peer(0): shared[0]])
            for round in rounds {
                let wakers = [
                    { pair.raise(to: round, on: far, of: 1) }, { pair.raise(to: round, on: close, of: 1) },
                    {
                        pair.regions[0].region.storeReleasing(round, at: pair.offset)
                        pair.regions[0].waker().wake()
                    },
                ]
                for (place, wake) in wakers.enumerated() {
                    wake()
                    while seen.load(ordering: .acquiring) <= 3 * (round - 1) + UInt64(place) {
                        far.poll()
                        sched_yield()
                    }
                }
            }
        }
        await sleeping
    }

    @Test("A thread that sleeps beside a remote peer is woken by its own process", arguments: FabricKind.allCases)
    func ownWake(kind: FabricKind) async throws {
        let pair = try Pair(name: "own-wake", kind)
        let asked = Atomic(0)
        let answered = Atomic(0)
        let last = 5_000
        async let sleeping: Void = onThread {
            let fabric = pair.fabric(0)
            while answered.load(ordering: .relaxed) < last {
                fabric.park(until: nil) { asked.load(ordering: .acquiring) > answered.load(ordering: .relaxed) }
                answered.store(asked.load(ordering: .acquiring), ordering: .releasing)
            }
        }
        await onThread {
            let other = pair.fabric(1)
            for round in 1...last {
                asked.store(round, ordering: .releasing)
                pair.regions[0].waker().wake()
                while answered.load(ordering: .acquiring) < round {
                    other.poll()
                    sched_yield()
                }
            }
        }
        await sleeping
    }

    @Test("A push during the last check ends the sleep", arguments: FabricKind.allCases)
    func lastLook(kind: FabricKind) throws {
        let pair = try Pair(name: "look", kind)
        let sleeper = pair.fabric(0)
        let pusher = pair.fabric(1)
        var hasPushed = false
        while sleeper.peerRegion(of: Peer(1)).loadAcquiring(pair.offset) == 0 {
            sleeper.park(until: nil) {
                if !hasPushed { pair.raise(to: 1, on: pusher, of: 1) }
                hasPushed = true
                return false
            }
        }
    }
}

private let toSecond = PeerSet([Peer(1)])

private func pattern(_ byte: UInt64) -> UInt64 { byte * 0x0101_0101_0101_0101 }

/// Raises a word of the first node, for the second to see.
private func raise(on fabric: NodeFabric, at offset: Int) {
    fabric.region.storeReleasing(fabric.region.load(offset) + 1, at: offset)
    fabric.push(offset..<offset + 8, to: toSecond)
    fabric.notify(toSecond, of: 0) { true }
}

/// The second node has seen all it wanted.
private func answer(on fabric: NodeFabric, at offset: Int) {
    fabric.region.storeReleasing(1, at: offset)
    fabric.push(offset..<offset + 8, to: PeerSet([Peer(0)]))
    fabric.notify(PeerSet([Peer(0)]), of: 0) { true }
}

private func awaitAnswer(on fabric: NodeFabric, at offset: Int) {
    let peerRegion = fabric.peerRegion(of: Peer(1))
    while peerRegion.loadAcquiring(offset) == 0 { fabric.park(until: nil) { peerRegion.loadAcquiring(offset) != 0 } }
}

/// Returns the next doorbells, at least `count` of them.
private func taken(_ count: Int, by fabric: NodeFabric) -> [Int] {
    var doorbells: [Int] = []
    while doorbells.count < count { fabric.takeDoorbells { doorbells.append($0) } }
    return doorbells
}
