import NIOHTTP1

/// The answer to a request at the monitoring port.
struct HTTPResponse: Sendable {
    let status: HTTPResponseStatus
    /// The media type of the body, without the character set.
    let type: String
    let body: String

    init(_ status: HTTPResponseStatus, type: String = "text/plain", _ body: String) {
        self.status = status
        self.type = type
        self.body = body
    }
}

typealias HTTPResponder = @Sendable (HTTPRequest) async -> HTTPResponse
