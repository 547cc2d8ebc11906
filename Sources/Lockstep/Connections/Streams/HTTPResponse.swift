/// The answer to a request at the monitoring port.
package struct HTTPResponse: Sendable {
    package enum Status: String, Sendable {
        case ok = "200 OK"
        case badRequest = "400 Bad Request"
        case forbidden = "403 Forbidden"
        case notFound = "404 Not Found"
        case methodNotAllowed = "405 Method Not Allowed"
        case tooLarge = "431 Request Header Fields Too Large"
        case unavailable = "503 Service Unavailable"
    }

    package let status: Status
    package let type: String
    /// The text as UTF-8. A `String` would validate the megabytes of a scrape once more.
    package let body: [UInt8]

    package init(_ status: Status, type: String = "text/plain", _ text: String) {
        self.init(status, type: type, body: Array(text.utf8))
    }

    package init(_ status: Status, type: String, body: [UInt8]) {
        (self.status, self.type, self.body) = (status, type, body)
    }
}

/// Answers a request for a path. `isLocal` is true if the request came over the loopback network, and names a loopback host.
package typealias HTTPResponder = @Sendable (_ path: String, _ isLocal: Bool) async -> HTTPResponse
