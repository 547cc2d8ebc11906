import Glibc
import Logging
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepFixtures

@Suite("The time limit of a connection between hosts", .timeLimit(.minutes(2)))
struct StreamLimitTests {
    /// Both ends of a connection.
    private struct Pair {
        let address: NodeAddress
        let caller: any StreamSocket
        let called: any StreamSocket

        init(for purpose: StreamPurpose) async throws {
            address = NodeAddress.free(1)[0]
            let endpoint = try await StreamEndpoint(at: address, .test(), logger: Logger(label: "test"))
            defer { endpoint.close() }
            let queues = [endpoint.visitors, endpoint.nodes, endpoint.channels, endpoint.mirrors]
            for queue in queues { queue.setOpen(true) }
            caller = try StreamCaller.test().connect(to: address, for: purpose)
            var streams: [IncomingStream] = []
            while streams.isEmpty {
                try await Task.sleep(for: .milliseconds(1))
                streams = queues.flatMap { $0.takeAll() }
            }
            called = streams[0].socket
        }

        var sockets: [OpenSocket] { OpenSocket.accepted(at: address) + OpenSocket.dialed(to: address) }
    }

    @Test("Both ends close a connection of any purpose that loses all packets, whether it is busy or idle")
    func losesAllPackets() async throws {
        var pairs: [Pair] = []
        for purpose in [.polling, .polling7, .membership, .mesh, .rendezvous, .channels, .mirror] as [StreamPurpose] {
            let idle = try await Pair(for: purpose)
            let busy = try await Pair(for: purpose)
            let sockets = idle.sockets + busy.sockets
            try #require(sockets.count == 4)
            for socket in sockets { socket.dropPackets() }
            #expect(busy.caller.send([1], numbers: []) == 0)
            #expect(busy.called.send([1], numbers: []) == 0)
            pairs += [idle, busy]
        }
        for pair in pairs {
            while !pair.sockets.isEmpty { try await Task.sleep(for: .milliseconds(100)) }
            #expect(await pair.caller.next() == nil)
            #expect(await pair.called.next() == nil)
        }
    }

    @Test("A channel stays while its reader is busy for longer than the limit")
    func busyReader() async throws {
        let pair = try await Pair(for: .polling)
        let message = [UInt8](repeating: 7, count: ControlLimit.payloadBytesMax)
        var count = 0
        for _ in 0..<30 {
            while pair.caller.send(message, numbers: []) == 0 { count += 1 }
            try await Task.sleep(for: StreamLimits().short / 10)
        }
        for _ in 0..<count { try #require(await pair.called.next()?.count == message.count) }
    }

    @Test("Both ends repeat a lost packet early, on a kernel that lets them choose")
    func retransmitsEarly() async throws {
        let pair = try await Pair(for: .polling)
        defer { withExtendedLifetime(pair) {} }
        let rtoMinMicroseconds: Int32 = 45
        let sockets = pair.sockets
        #expect(sockets.count == 2)
        for time in sockets.compactMap({ $0.option(rtoMinMicroseconds) }) { #expect(time <= 20_000) }
    }
}
