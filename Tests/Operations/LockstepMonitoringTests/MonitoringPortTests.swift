import Lockstep
import LockstepTesting
import NIOCore
import NIOHTTP1
import NIOPosix
import Testing

@testable import LockstepMonitoring

@Suite("The monitoring port", .timeLimit(.minutes(1)))
struct MonitoringPortTests {
    private func withNode(at address: NodeAddress = "127.0.0.1:0", _ body: (Node, NodeAddress) async throws -> Void)
        async throws
    {
        try await withCluster(of: 1, configure: { $0.monitoring = Monitoring(listen: address) }) { nodes in
            try await body(nodes[0], try #require(nodes[0].monitoringAddress))
        }
    }

    @Test("The monitoring port answers good and bad requests with their status codes")
    func requests() async throws {
        try await withNode { _, address async throws in
            for (request, code) in [
                ("GET /metrics?x=1 HTTP/1.1\r\nHost: localhost:1\r\n\r\n", 200),
                ("GET http://localhost/metrics HTTP/1.1\r\n\r\n", 200),
                ("GET /health/ready HTTP/1.0\r\n\r\n", 503),
                ("GET /metrics HTTP/1.1\r\nHost: 127.example.com\r\n\r\n", 403), ("GET /.. HTTP/1.1\r\n\r\n", 404),
                ("POST / HTTP/1.1\r\n\r\n", 405), ("hello\r\n\r\n", 400),
            ] {
                #expect(try await address.answer(to: request).hasPrefix("HTTP/1.1 \(code) "))
            }
            #expect(try await address.answer(to: "HEAD /metrics HTTP/1.1\r\n\r\n").hasSuffix("close\r\n\r\n"))
        }
    }

    @Test("A hundred idle connections do not keep a health check out")
    func idleConnections() async throws {
        try await withNode { _, address in
            let idle = try await address.openConnections(100)
            defer { for channel in idle { channel.close(promise: nil) } }
            #expect(try await address.answer(to: "GET /health/live HTTP/1.0\r\n\r\n").hasSuffix("ok\n"))
        }
    }

    @Test("A hundred idle connections do not end a health check that waits for its answer")
    func idleConnectionsBehindARequest() async throws {
        let asked = AsyncStream<Void>.makeStream()
        let released = AsyncStream<Void>.makeStream()
        let port = try await HTTPPort(at: "127.0.0.1:0") { request in
            if request.path == "/slow" {
                asked.continuation.finish()
                for await _ in released.stream {}
            }
            return HTTPResponse(.ok, "ok\n")
        }
        defer { port.close() }
        async let slow = port.address.answer(to: "GET /slow HTTP/1.1\r\n\r\n")
        for await _ in asked.stream {}
        let idle = try await port.address.openConnections(100)
        defer { for channel in idle { channel.close(promise: nil) } }
        // The port accepts connections in order, so it has all idle ones by now.
        #expect(try await port.address.answer(to: "GET / HTTP/1.1\r\n\r\n").hasSuffix("ok\n"))
        // The last request may still be open.
        #expect([63, 64].contains(port.connections.count))
        released.continuation.finish()
        #expect(try await slow.hasSuffix("ok\n"))
    }

    @Test("A port that is taken fails the join with the name of the setting")
    func takenPort() async throws {
        try await withNode { _, address async throws in
            let error = await #expect(throws: LockstepError.self) { try await withNode(at: address) { _, _ in } }
            #expect(error?.message.hasSuffix("for `monitoring`.") == true)
        }
    }
}

extension NodeAddress {
    /// Opens connections one after the other, and sends nothing on them.
    fileprivate func openConnections(_ count: Int) async throws -> [any Channel] {
        var channels: [any Channel] = []
        for _ in 0..<count { channels.append(try await bootstrap.connect(host: host, port: port).get()) }
        return channels
    }

    /// Sends a request, and returns the answer with its head.
    fileprivate func answer(to request: String) async throws -> String {
        let connection = try await bootstrap.connect(host: host, port: port) { channel in
            channel.eventLoop.makeCompletedFuture {
                try NIOAsyncChannel<ByteBuffer, ByteBuffer>(wrappingChannelSynchronously: channel)
            }
        }
        return try await connection.executeThenClose { inbound, outbound in
            try await outbound.write(ByteBuffer(string: request))
            var answer = ByteBuffer()
            for try await piece in inbound { answer.writeImmutableBuffer(piece) }
            return String(buffer: answer)
        }
    }

    private var bootstrap: ClientBootstrap { ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton) }
}
