import Lockstep
import LockstepTesting
import NIOHTTP1
import Testing

@testable import LockstepBench
@testable import LockstepMonitoring

@Suite("The monitoring port", .timeLimit(.minutes(1)))
struct MonitoringPortTests {
    private final class Idle {
        let socket: PlainSocket
        init(_ address: NodeAddress) throws { socket = try .connected(to: address) }
    }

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
            let idle = try (0..<100).map { _ in try Idle(address) }
            defer { withExtendedLifetime(idle) {} }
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
        let idle = try (0..<100).map { _ in try Idle(port.address) }
        defer { withExtendedLifetime(idle) {} }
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
    /// Sends a request, and returns the answer with its head.
    fileprivate func answer(to request: String) async throws -> String {
        String(decoding: try await ask(request, into: [UInt8]()) { $0 += $1 }.answer, as: UTF8.self)
    }
}
