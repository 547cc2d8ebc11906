/// An item of a ``WorkQueue``, as the queue keeps it.
public struct WorkItem<Content: Codable & Sendable>: Sendable, Identifiable {
    /// The number that ``WorkQueue/add(_:after:)`` has returned. Later items have greater ones.
    public let id: UInt64
    /// The item as it was added.
    public let content: Content
    /// The number of times that the item was handed out.
    public let attempts: Int
    /// The error of the last consumer that has failed, in words; nil without one.
    public let failure: String?
}

/// The state of an item of a ``WorkQueue``.
public enum WorkState: String, Codable, Sendable, Hashable, CaseIterable {
    /// The item is ready for the next consumer.
    case waiting
    /// The item is not due yet: it was added for later, or its consumer has failed.
    case paused
    /// A consumer has the item.
    case handedOut
    /// The item has failed too often: see ``RetryPolicy/attemptsMax``.
    case dead
}
