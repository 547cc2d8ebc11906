/// The limits that apply to clients.
enum ClientLimit {
    /// The maximum size in bytes of a client's arguments, of a result, and of a published change.
    static let valueBytesMax = 1 << 24
    /// The maximum size in bytes of a message that carries such a value.
    static let messageBytesMax = valueBytesMax + ControlLimit.messageBytesMax
    /// The most bytes that wait for the other side to read: two such messages.
    static let waitingBytesMax = 2 * messageBytesMax
    /// The maximum size of a call's tracing baggage, in bytes; larger baggage is not sent.
    static let baggageBytesMax = 4096
    /// The limit of unanswered requests on one connection; clients keep below it.
    static let requestsMax = 256
    /// The limit of sessions through which one connection watches groups.
    static let watchesMax = 1024
    /// The limit of a member's simultaneous clients.
    static let connectionsMax = 1024
    /// The time that a client may be silent, in nanoseconds.
    static let silenceNanoseconds: Int64 = 60_000_000_000
    /// The bytes that may wait for a client that does not read, before it is sent no more changes.
    static let changesBytesMax = 1 << 18
}
