import LockstepProtocol

/// Receives the messages of a raw group on this node.
///
/// ```swift
/// struct Ticker: RawReceiver {
///     var last: UInt64 = 0
///
///     mutating func receive(_ message: RawMessage, _ bytes: RawSpan) {
///         last = bytes.unsafeLoadUnaligned(as: UInt64.self)
///     }
/// }
/// ```
///
/// It runs on the poller, which does nothing else meanwhile.
@_spi(RawGroups)
public protocol RawReceiver: SendableMetatype {
    /// Takes the next message. The bytes lie in the sender's memory and are gone afterwards.
    mutating func receive(_ message: RawMessage, _ bytes: RawSpan)

    /// Takes the next messages, as many as there are at once. Unless a receiver has a better way, each goes to
    /// ``receive(_:_:)``.
    mutating func receive(_ batch: borrowing RawBatch)
}

@_spi(RawGroups)
extension RawReceiver {
    /// Takes the messages one by one.
    @inlinable
    public mutating func receive(_ batch: borrowing RawBatch) {
        batch.forEach { receive($0, $1) }
    }
}

/// The sender and position of a raw message.
@_spi(RawGroups)
public struct RawMessage: Sendable, Hashable {
    /// The sender's position among the members that receive in the group, in rank order.
    public let sender: Int
    /// The message's position in the total order, the same at every member. Positions in between may be empty.
    public let position: UInt64

    @inlinable
    init(sender: Int, position: UInt64) {
        self.sender = sender
        self.position = position
    }
}

/// The order in which a raw group delivers.
@_spi(RawGroups)
public enum RawOrder: Sendable, Hashable {
    /// In one total order, as soon as every member holds a message.
    case total
    /// As soon as a message arrives, in the order of each sender. If a view ends while messages are in flight, only the
    /// members that they had reached may deliver them: ``RawGroup/send(byteCount:_:)`` then throws
    /// ``LockstepError/Code/outcomeUnknown``, and a caller of `post` is not told.
    case senders
}
