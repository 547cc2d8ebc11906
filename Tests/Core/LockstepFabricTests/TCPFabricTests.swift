import Glibc
import NIOCore
import NIOPosix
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
        let group = MultiThreadedEventLoopGroup.singleton
        let server = try ServerBootstrap(group: group)
            .childChannelInitializer { socket in
                socket.eventLoop.makeCompletedFuture {
                    try memory.begin(.polling, on: socket, of: region)
                }
            }
            .bind(host: "127.0.0.1", port: 0).wait()
        let client = try ClientBootstrap(group: group).connect(to: #require(server.localAddress)).wait()
        try client.writeAndFlush(ByteBuffer(repeating: 0xFF, count: 64)).wait()
        try client.closeFuture.wait()
        #expect(memory.peerRegion.loadAcquiring(0) == 0)
        try server.close().wait()
    }

    /// Much leaves on the connection's thread, and little on the one that flushes.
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
                seen = peerRegion.loadAcquiring(flag)
                isInOrder = words.allSatisfy { peerRegion.loadAcquiring($0) >= seen } && isInOrder
            }
            pair.raise(to: 1, on: fabric, of: 1)
            return isInOrder
        }
        await pushing
        #expect(isInOrder)
    }

    /// The poller and the connection's thread take turns at the socket, also in the middle of a frame and during a hangup.
    @Test(
        "Pushes arrive without a gap while a poller reads the socket, until the peer closes it",
        arguments: FabricKind.streams)
    func lentSocket(kind: FabricKind) async throws {
        for round in 0..<100 {
            let regions = try (0..<2).map { try SharedMemoryRegion(name: "lent-\($0)", size: regionSize) }
            let memories = try kind.connect(regions[0], regions[1]).compactMap { $0 as? TCPMemory }
            let start = try regions[0].allocate(1 << 15)
            let words = stride(from: start, to: start + 1 << 15, by: 8)
            for word in words { regions[0].region.storeReleasing(UInt64(word), at: word) }
            let sender = memories[1]
            let receiver = memories[0]
            async let pushing: Void = onThread {
                let link = sender.open(.polling, from: regions[0])
                while !receiver.connections[FabricChannel.polling.number].inbox.isLent {
                    link.flush(waking: true)
                    usleep(100)
                }
                var rest = start..<start + 1 << 15
                while !rest.isEmpty {
                    link.push(rest.prefix(64 + round * 48))
                    link.flush(waking: true)
                    rest = rest.dropFirst(64 + round * 48)
                }
                // A hangup may cut the stream short, so every second round waits for the last word.
                while round % 2 == 0, receiver.peerRegion.loadAcquiring(start + 1 << 15 - 8) == 0 { usleep(100) }
                sender.close()
            }
            await onThread {
                let link = receiver.open(.polling, from: regions[1])
                link.flush(waking: true)
                while receiver.isOpen {
                    link.poll()
                    sched_yield()
                }
            }
            await pushing
            let missing = Array(words).drop { receiver.peerRegion.loadAcquiring($0) == $0 }
            let isPrefix = missing.allSatisfy { receiver.peerRegion.loadAcquiring($0) == 0 }
            #expect(isPrefix && (missing.isEmpty || round % 2 == 1))
        }
    }

    @Test("A connection is closed when its peer stops reading")
    func endWhenAPeerDoesNotReadForTooLong() throws {
        let region = try SharedMemoryRegion(name: "deaf", size: regionSize)
        let memory = try TCPMemory(size: regionSize, isCalled: false, waitingBytesMax: 1 << 20)
        let group = MultiThreadedEventLoopGroup.singleton
        let isAccepted = group.next().makePromise(of: (any Channel).self)
        let server = try ServerBootstrap(group: group)
            .childChannelOption(.autoRead, value: false)
            .childChannelInitializer { socket in
                isAccepted.succeed(socket)
                return socket.eventLoop.makeSucceededVoidFuture()
            }
            .bind(host: "127.0.0.1", port: 0).wait()
        let client = try ClientBootstrap(group: group)
            .channelInitializer { socket in
                socket.eventLoop.makeCompletedFuture {
                    try memory.begin(.polling, on: socket, of: region)
                }
            }
            .connect(to: #require(server.localAddress)).wait()
        let link = memory.open(.polling, from: region)
        while client.isActive {
            link.push(0..<regionSize)
            link.flush(waking: false)
        }
        // It may have found the end itself.
        _ = try isAccepted.futureResult.wait().close().map { true }.recover { _ in true }.wait()
        try server.close().wait()
    }
}
