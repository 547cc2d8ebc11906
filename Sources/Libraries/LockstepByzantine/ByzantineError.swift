/// An error of a party, a client or a committee.
public struct ByzantineError: Error, Sendable, CustomStringConvertible {
    /// The kind of an error.
    public enum Code: String, Sendable {
        /// A committee, a key or an address cannot be used.
        case invalidConfiguration
        /// The request was not sent, because it is too large, cannot be encoded, or its client has another request under way.
        case notSent
        /// Too few parties have answered alike by the deadline. The request may have run, or may still run.
        case timedOut
        /// The parties agree that they cannot decode the request, or cannot send its reply; or this program cannot decode the reply.
        case undecodable
        /// The party or the client is closed.
        case closed
    }

    /// The kind of the error.
    public let code: Code
    /// The cause and the fix.
    public let message: String

    init(_ code: Code, _ message: String) {
        self.code = code
        self.message = message
    }

    /// The code and the message.
    public var description: String { "\(code): \(message)" }
}
