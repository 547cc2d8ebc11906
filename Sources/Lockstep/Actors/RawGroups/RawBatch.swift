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
        var start = 0
        while start < count {
            let end = prefetch(from: start)
            for index in start..<end {
                let message = messages[index]
                body(RawMessage(sender: message.sender, position: message.position), message.payload.bytes)
            }
            start = end
        }
    }

    /// Prefetches the first KiB of the second message after `start`, if that is long and ``prefetchPays``. Returns the index up to
    /// which to read before the next call: the end of the batch if nothing was prefetched.
    ///
    /// Messages lie in other cores' caches, and the processor's own prefetching does not follow the jumps between the senders' rings.
    @usableFromInline
    func prefetch(from start: Int) -> Int {
        guard start + 2 < count, case let payload = messages[start + 2].payload, payload.count >= 512,
            Self.prefetchPays
        else { return count }
        lockstep_fetch_to_read(payload.baseAddress, min(payload.count, 1024))
        return start + 1
    }

    /// True on Intel's processors. Prefetching raised the rate of messages of 1 KiB by a tenth on a Xeon, and lowered it
    /// as much on an EPYC.
    private static let prefetchPays = lockstep_is_intel()
}
