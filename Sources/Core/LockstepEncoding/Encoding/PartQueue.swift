import DequeModule

/// The messages that wait for one peer, handed out in order and in parts of a bounded size.
///
/// The queue only cuts. Its owner frames each part in its own format, and decides when the peer has room for the next part. Between
/// two parts the owner may send other messages, such as heartbeats, which then pass the long message.
@_documentation(visibility: internal)
public struct PartQueue<Message> {
    /// A range of a message's bytes.
    public struct Part {
        /// The message to which the part belongs.
        public let message: Message
        /// The offsets of the part's bytes in the message.
        public let range: Range<Int>
        /// True if this part completes the message.
        public let isLast: Bool
    }

    private let partBytesMax: Int
    private var waiting: Deque<(message: Message, unsent: Range<Int>)> = []

    /// Creates an empty queue whose parts have at most `partBytesMax` bytes, which must be positive.
    public init(partBytesMax: Int) {
        precondition(partBytesMax > 0, "a part must have room for a byte")
        self.partBytesMax = partBytesMax
    }

    /// True if all parts have been handed out.
    public var isEmpty: Bool { waiting.isEmpty }

    /// Returns true if a message that is not completely handed out satisfies a condition.
    package func contains(where predicate: (Message) -> Bool) -> Bool { waiting.contains { predicate($0.message) } }

    /// Adds a message of which a range of bytes is sent in parts. Every part except the last has the full size.
    public mutating func append(_ message: Message, cutting range: Range<Int>) { waiting.append((message, range)) }

    /// Adds a message that is not cut, and only keeps its place in the order. Its one part has an empty range.
    public mutating func append(whole message: Message) { waiting.append((message, 0..<0)) }

    /// Removes and returns the next part; nil if no message waits.
    public mutating func popPart() -> Part? {
        guard let (message, unsent) = waiting.popFirst() else { return nil }
        let rest = unsent.dropFirst(partBytesMax)
        if !rest.isEmpty { waiting.prepend((message, rest)) }
        return Part(message: message, range: unsent.prefix(partBytesMax), isLast: rest.isEmpty)
    }

    package mutating func removeAll() { waiting = [] }
}

extension PartQueue: Sendable where Message: Sendable {}
