import Lockstep
import NIOCore

/// Answers one `GET` or `HEAD`, and closes the connection. Without bodies and second requests it needs no library for HTTP,
/// which every user of the package would have to build.
final class HTTPExchange: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private static let headBytesMax = 8192

    private let respond: HTTPResponder
    /// The request so far, without carriage returns.
    private var head: [UInt8] = []
    private var bytesRead = 0
    /// True once the whole request has arrived.
    private(set) var isComplete = false

    init(_ respond: @escaping HTTPResponder) { self.respond = respond }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !isComplete else { return }
        for byte in unwrapInboundIn(data).readableBytesView {
            bytesRead += 1
            isComplete = bytesRead > Self.headBytesMax || byte == UInt8(ascii: "\n") && head.last == byte
            if isComplete { return answer(on: context.channel) }
            if byte != UInt8(ascii: "\r") { head.append(byte) }
        }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event as? ChannelEvent == .inputClosed, !isComplete { context.close(promise: nil) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    private func answer(on channel: any Channel) {
        try? channel.syncOptions?.setOption(.autoRead, value: false)
        guard bytesRead <= Self.headBytesMax else {
            return channel.finish(HTTPResponse(.tooLarge, "A request may have \(Self.headBytesMax) bytes.\n"))
        }
        let lines = String(decoding: head, as: UTF8.self).split(separator: "\n")
        guard let words = lines.first?.split(separator: " "), words.count == 3, words[2].hasPrefix("HTTP/1.") else {
            return channel.finish(HTTPResponse(.badRequest, "This port speaks HTTP/1.1, without TLS.\n"))
        }
        guard words[0] == "GET" || words[0] == "HEAD" else {
            return channel.finish(HTTPResponse(.methodNotAllowed, "Use GET or HEAD.\n"))
        }
        // A page in a browser on this host could otherwise point its own name at the loopback network.
        let host = lines.map { $0.lowercased() }.first { $0.hasPrefix("host:") }?.dropFirst(5).filter { $0 != " " }
        let name = host.map { (NodeAddress(String($0)) ?? NodeAddress(String($0) + ":80"))?.host ?? "" } ?? "localhost"
        let isLocal = Self.isLoopback(channel.remoteAddress?.ipAddress ?? "") && Self.isLoopback(name)
        Task { [respond] in
            let response = await respond(String(words[1].prefix { $0 != "?" }), isLocal)
            // The body may have megabytes. Only the port's thread copies it, and only for the few open connections.
            channel.eventLoop.execute { if channel.isActive { channel.finish(response, hasBody: words[0] == "GET") } }
        }
    }

    private static func isLoopback(_ host: String) -> Bool {
        guard let address = try? SocketAddress(ipAddress: host, port: 0).ipAddress else { return host == "localhost" }
        return address == "::1" || address.hasPrefix("127.") || address.hasPrefix("::ffff:127.")
    }
}

extension Channel {
    fileprivate func finish(_ response: HTTPResponse, hasBody: Bool = true) {
        var bytes = ByteBuffer(
            string: """
                HTTP/1.1 \(response.status.rawValue)\r
                Content-Type: \(response.type); charset=utf-8\r
                Content-Length: \(response.body.count)\r
                Content-Security-Policy: default-src 'self' 'unsafe-inline'; img-src data:\r
                X-Content-Type-Options: nosniff\r
                Cache-Control: no-store\r
                Allow: GET, HEAD\r
                Connection: close\r
                \r

                """)
        if hasBody { bytes.writeBytes(response.body) }
        writeAndFlush(bytes).whenComplete { _ in self.close(promise: nil) }
    }
}
