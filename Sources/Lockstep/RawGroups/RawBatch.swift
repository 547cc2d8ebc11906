import CLockstep
import LockstepProtocol

/// Messages of a raw group that are delivered at once, in their order. It lasts as long as the call that hands it over.
public struct RawBatch: ~Copyable {
    @usableFromInline let messages: UnsafeBufferPointer<OrderedMulticast.Message>

    init(_ messages: UnsafeBufferPointer<OrderedMulticast.Message>) { self.messages = messages }

    /// The number of messages: at least one.
    @inlinable public var count: Int { messages.count }

    /// Hands over each message, and its bytes in the sender's memory.
    @inlinable
    public func forEach(_ body: (RawMessage, RawSpan) -> Void) {
        var ahead = firstToPrefetch
        for message in messages {
            if ahead < messages.count {
                prefetch(ahead)
                ahead &+= 1
            }
            body(RawMessage(sender: message.sender, position: message.position), message.payload.bytes)
        }
    }

    /// The index of the message that is prefetched while the first is read; ``count`` if the messages are short.
    ///
    /// Long messages of several senders are in other cores' caches, and the processor's own prefetching does not follow the jumps
    /// between their rings.
    @inlinable var firstToPrefetch: Int { count > 2 && messages[2].payload.count >= 512 ? 2 : count }

    /// Prefetches the first KiB of a message.
    @usableFromInline
    func prefetch(_ index: Int) {
        let payload = messages[index].payload
        lockstep_fetch_to_read(payload.baseAddress, min(payload.count, 1024))
    }
}
