import Glibc
import NIOCore
import Testing

@testable import LockstepFabric
@testable import LockstepNetwork

@Suite("Frames of the TCP fabric")
struct TCPFrameTests {
    @Test(
        "A frame header encodes the frame's byte range",
        arguments: [0..<8, 64..<128, (1 << 39)..<(1 << 39) + 8, 8..<8 + TCPFrame.bytesMax])
    func haveTheRangeThatTheirHeadSays(range: Range<Int>) {
        #expect(TCPFrame.range(TCPFrame.head(of: range), within: 1 << 40) == range)
    }

    @Test(
        "A frame that is unaligned or outside the region is rejected",
        arguments: [4..<12, 8..<12, 1 << 16..<1 << 16 + 8, (1 << 16) - 8..<(1 << 16) + 8])
    func areRefusedIfTheyAreNotOfWordsWithinTheRegion(range: Range<Int>) {
        #expect(TCPFrame.range(TCPFrame.head(of: range), within: 1 << 16) == nil)
    }

    @Test("An oversized frame is rejected")
    func areRefusedIfTheyAreTooLong() {
        #expect(TCPFrame.range(.max << 40, within: 1 << 40) == nil)
    }
}

@Suite("Connections of the TCP fabric", .timeLimit(.minutes(2)))
struct TCPFabricTests {
    @Test("A connection that receives garbage is closed")
    func endTogetherWhenGarbageComes() throws {
        let region = try SharedMemoryRegion(name: "garbage", size: regionSize)
        let memory = try TCPMemory(size: regionSize, isCalled: true)
        let ends = try StreamEnds()
        try memory.begin(.polling, on: ends.called(), of: region)
        let peer = ends.caller()
        var garbage = ByteBuffer(repeating: 0xFF, count: 64)
        peer.send(&garbage)
        while memory.isOpen { region.existingSockets(of: .polling)?.serve(within: -1) }
        #expect(memory.peerRegion.loadAcquiring(0) == 0)
    }

    /// The pushes outrun the reader, so that some of them wait for room in the socket.
    @Test("Large and small pushes arrive in order", arguments: FabricKind.streams)
    func keepTheOrderOfMuchAndLittle(kind: FabricKind) async throws {
        let pair = try Pair(name: "sizes", kind)
        let bulk = try pair.regions[0].allocate(1 << 16)
        let flag = try pair.regions[0].allocate(8)
        let words = stride(from: bulk, to: bulk + 1 << 16, by: 8)
        let last = 500 as UInt64
        async let pushing: Void = onThread {
            let fabric = pair.fabric(0)
            let toSecond = PeerSet([Peer(1)])
            for count in 1...last {
                for word in words { fabric.region.storeReleasing(count, at: word) }
                fabric.push(bulk..<bulk + 1 << 16, to: toSecond)
                fabric.flush(toSecond)
                fabric.region.storeReleasing(count, at: flag)
                fabric.push(flag..<flag + 8, to: toSecond)
                fabric.flush(toSecond)
            }
            pair.await(1, on: fabric, of: 0)
        }
        let isInOrder = await onThread {
            let fabric = pair.fabric(1)
            let peerRegion = fabric.peerRegion(of: Peer(0))
            var isInOrder = true
            var seen = 0 as UInt64
            while seen < last {
                fabric.poll()
                seen = peerRegion.loadAcquiring(flag)
                isInOrder = words.allSatisfy { peerRegion.loadAcquiring($0) >= seen } && isInOrder
            }
            pair.raise(to: 1, on: fabric, of: 1)
            return isInOrder
        }
        await pushing
        #expect(isInOrder)
    }

    @Test(
        "Pushes that were flushed before the end arrive, although the sender's thread serves no socket any more",
        arguments: FabricKind.streams)
    func lastWords(kind: FabricKind) throws {
        let pair = try Pair(name: "last-words", kind)
        let bulk = try pair.regions[0].allocate(1 << 16)
        let sender = try #require(pair.memories[1] as? TCPMemory)
        let link = sender.open(.polling, from: pair.regions[0])
        var count = 0 as UInt64
        while sender.waitingBytes == 0 {
            count += 1
            pair.regions[0].region.storeReleasing(count, at: bulk + 1 << 16 - 8)
            link.push(bulk..<bulk + 1 << 16)
            link.flush(waking: true)
        }
        sender.close()
        let receiver = pair.fabric(1)
        while receiver.life(of: Peer(0)) == .alive {
            receiver.park(until: nil) { receiver.life(of: Peer(0)) != .alive }
        }
        while receiver.peerRegion(of: Peer(0)).loadAcquiring(bulk + 1 << 16 - 8) < count { receiver.poll() }
    }

    @Test("A peer that sends without a pause gets a bounded share of each turn")
    func flood() throws {
        let pair = try Pair(name: "flood", .tcp)
        let bulk = try pair.regions[0].allocate(1 << 16)
        let sender = pair.fabric(0)
        let receiver = pair.fabric(1)
        for count in 1...100 as ClosedRange<UInt64> {
            sender.region.storeReleasing(count, at: bulk)
            sender.push(bulk..<bulk + 1 << 16, to: PeerSet([Peer(1)]))
            sender.flush(PeerSet([Peer(1)]))
        }
        var seen = 0 as UInt64
        while seen < 100 {
            sender.poll()
            receiver.poll()
            let next = receiver.peerRegion(of: Peer(0)).loadAcquiring(bulk)
            #expect(next - seen <= 4)
            seen = next
        }
    }

    @Test("A connection is closed when its peer stops reading")
    func endWhenAPeerDoesNotReadForTooLong() throws {
        let region = try SharedMemoryRegion(name: "deaf", size: regionSize)
        let memory = try TCPMemory(size: regionSize, isCalled: false, waitingBytesMax: 1 << 20)
        let ends = try StreamEnds()
        try memory.begin(.polling, on: ends.caller(), of: region)
        let link = memory.open(.polling, from: region)
        while memory.isOpen {
            link.push(0..<regionSize)
            link.flush(waking: false)
        }
        withExtendedLifetime(ends) {}
    }
}
