import Lockstep
import NIOCore
import NIOHTTP1

/// Answers one `GET` or `HEAD`, and closes the connection.
final class HTTPExchange: ChannelInboundHandler {
    typealias InboundIn = HTTPServerRequestPart

    private let respond: HTTPResponder
    private var head: HTTPRequestHead?
    /// True once the whole request has arrived.
    private(set) var isComplete = false

    init(_ respond: @escaping HTTPResponder) { self.respond = respond }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data) {
        case .head(let head): self.head = head
        case .body: break
        case .end:
            guard let head, !isComplete else { return }
            isComplete = true
            answer(head, on: context.channel)
        }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event as? ChannelEvent == .inputClosed, !isComplete { context.close(promise: nil) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    private func answer(_ head: HTTPRequestHead, on channel: any Channel) {
        guard head.method == .GET || head.method == .HEAD else {
            return channel.finish(HTTPResponse(.methodNotAllowed, "Use GET or HEAD.\n"))
        }
        // A proxy sends the whole URL, whose host then counts.
        let url = head.uri.hasPrefix("http://") ? head.uri.dropFirst("http://".count) : nil
        let path = String((url?.drop { $0 != "/" } ?? head.uri[...]).prefix { $0 != "?" })
        // A page in a browser on this host could otherwise point its own name at the loopback network.
        let host = url?.prefix { $0 != "/" }.lowercased() ?? head.headers.first(name: "Host")?.lowercased()
        let name = host.map { (NodeAddress($0) ?? NodeAddress($0 + ":80"))?.host ?? "" } ?? "localhost"
        let isLocal = Self.isLoopback(channel.remoteAddress?.ipAddress ?? "") && Self.isLoopback(name)
        Task { [respond] in
            let response = await respond(path, isLocal)
            // The body may have megabytes. Only the port's thread copies it, and only for the few open connections.
            channel.eventLoop.execute { if channel.isActive { channel.finish(response, hasBody: head.method == .GET) } }
        }
    }

    private static func isLoopback(_ host: String) -> Bool {
        guard let address = try? SocketAddress(ipAddress: host, port: 0).ipAddress else { return host == "localhost" }
        return address == "::1" || address.hasPrefix("127.") || address.hasPrefix("::ffff:127.")
    }
}

extension Channel {
    /// Sends the response, and closes the connection. Call it on the channel's thread.
    fileprivate func finish(_ response: HTTPResponse, hasBody: Bool = true) {
        let headers: HTTPHeaders = [
            "Content-Type": "\(response.type); charset=utf-8",
            "Content-Length": "\(response.body.utf8.count)",
            "Content-Security-Policy": "default-src 'self'; img-src data:",
            "X-Content-Type-Options": "nosniff",
            "Cache-Control": "no-store",
            "Allow": "GET, HEAD",
            "Connection": "close",
        ]
        let head = HTTPResponseHead(version: .http1_1, status: response.status, headers: headers)
        var parts: [HTTPServerResponsePart] = [.head(head)]
        if hasBody { parts.append(.body(.byteBuffer(ByteBuffer(string: response.body)))) }
        for part in parts { pipeline.syncOperations.write(NIOAny(part), promise: nil) }
        let sent = eventLoop.makePromise(of: Void.self)
        pipeline.syncOperations.writeAndFlush(NIOAny(HTTPServerResponsePart.end(nil)), promise: sent)
        sent.futureResult.whenComplete { _ in self.close(promise: nil) }
    }
}
