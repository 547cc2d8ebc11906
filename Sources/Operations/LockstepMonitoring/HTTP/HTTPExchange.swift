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
        let request = HTTPRequest(head, from: channel.remoteAddress?.ipAddress ?? "")
        Task { [respond] in
            let response = await respond(request)
            // The body may have megabytes. Only the port's thread copies it, and only for the few open connections.
            channel.eventLoop.execute { if channel.isActive { channel.finish(response, hasBody: head.method == .GET) } }
        }
    }
}

extension Channel {
    /// Sends the response, and closes the connection. Call it on the channel's thread.
    fileprivate func finish(_ response: HTTPResponse, hasBody: Bool = true) {
        var headers: HTTPHeaders = [
            "Content-Type": "\(response.type); charset=utf-8",
            "Content-Length": "\(response.body.utf8.count)",
            "Content-Security-Policy": "default-src 'self'; img-src data:",
            "X-Content-Type-Options": "nosniff",
            "Cache-Control": "no-store",
            "Allow": "GET, HEAD",
            "Connection": "close",
        ]
        if response.status == .unauthorized { headers.add(name: "WWW-Authenticate", value: "Basic realm=\"Lockstep\"") }
        let head = HTTPResponseHead(version: .http1_1, status: response.status, headers: headers)
        var parts: [HTTPServerResponsePart] = [.head(head)]
        if hasBody { parts.append(.body(.byteBuffer(ByteBuffer(string: response.body)))) }
        for part in parts { pipeline.syncOperations.write(NIOAny(part), promise: nil) }
        let sent = eventLoop.makePromise(of: Void.self)
        pipeline.syncOperations.writeAndFlush(NIOAny(HTTPServerResponsePart.end(nil)), promise: sent)
        sent.futureResult.whenComplete { _ in self.close(promise: nil) }
    }
}
