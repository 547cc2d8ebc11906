import LockstepProtocol

/// Room for the messages that are delivered at once.
final class MessageBuffer {
    static let capacity = 128

    private let messages = UnsafeMutableBufferPointer<OrderedMulticast.Message>.allocate(capacity: capacity)

    deinit { messages.deallocate() }

    /// Takes the deliverable messages, up to a number of at most ``capacity``.
    func take(
        from core: inout OrderedMulticast, upTo count: Int = capacity
    ) throws(ProtocolError) -> UnsafeBufferPointer<OrderedMulticast.Message> {
        UnsafeBufferPointer(
            rebasing: messages[..<(try core.take(into: UnsafeMutableBufferPointer(rebasing: messages[..<count])))])
    }

    /// Takes the next message if `mayTake` accepts it.
    ///
    /// - Returns: The message, or nothing, and whether another one is left.
    func takeOne(
        from core: inout OrderedMulticast, if mayTake: (OrderedMulticast.Message) -> Bool
    ) throws(ProtocolError) -> (batch: UnsafeBufferPointer<OrderedMulticast.Message>, isMoreLeft: Bool) {
        let (message, isMoreLeft) = try core.next(if: mayTake)
        if let message { messages.initializeElement(at: 0, to: message) }
        return (UnsafeBufferPointer(rebasing: messages[..<(message == nil ? 0 : 1)]), isMoreLeft)
    }
}
