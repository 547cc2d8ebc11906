/// The limits that apply to clients.
package enum ClientLimit {
    /// The maximum size in bytes of a published change, and of the description of an actor.
    package static let changeBytesMax = 1 << 24
    /// The most bytes of short messages and changes that wait for the other side to read.
    package static let shortBytesMax = 2 * changeBytesMax

    /// Returns the maximum size in bytes of a message that carries a call or a result.
    package static func messageBytesMax(_ limit: ValueLimit) -> Int {
        max(limit.bytes, changeBytesMax) + ControlLimit.messageBytesMax
    }

    /// Returns the most bytes that wait for the other side to read.
    package static func waitingBytesMax(_ limit: ValueLimit) -> Int { shortBytesMax + 2 * limit.bytes }

    /// The maximum size of a call's tracing baggage, in bytes; larger baggage is not sent.
    package static let baggageBytesMax = 4096
    /// The limit of unanswered requests on one connection; clients keep below it.
    package static let requestsMax = 256
    /// The limit of the queries of one connection that wait for news, and so of the keys that a client watches through one member.
    package static let waitingQueriesMax = 1 << 16
    /// The limit of sessions through which one connection watches groups.
    package static let watchesMax = 1024
    /// The limit of a member's simultaneous clients.
    package static let connectionsMax = 1024
    /// The time that a client may be silent, in nanoseconds.
    package static let silenceNanoseconds: Int64 = 60_000_000_000
    /// The bytes that may wait for a client that does not read, before it is sent no more changes.
    package static let changesBytesMax = 1 << 18
}
