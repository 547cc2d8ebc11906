import DequeModule

/// Holds back the chunks of all states that go to one node, so that they do not queue up in the network.
///
/// TCP fills the queue before a narrow link until packets are lost, and heartbeats wait in that same queue. So the receiver confirms each
/// message, and the window of unconfirmed bytes shrinks while the confirmations take longer than on an empty link.
///
/// A busy process confirms late too, but only some messages. So the window shrinks only if all confirmations of an interval were late,
/// which is how CoDel (RFC 8289) tells a standing queue from a burst.
struct Pacer {
    /// The delay that the messages may add to the link, in nanoseconds: a tenth of the default failure timeout.
    private static let addedDelayMax: Int64 = 10_000_000
    /// The time, in nanoseconds, for which confirmations may be late before the window shrinks.
    private static let lateIntervalMax: Int64 = 100_000_000
    /// The pause, in nanoseconds, after which the link is measured anew.
    private static let pauseMax: Int64 = 1_000_000_000
    /// The window has room for at least one chunk, and leaves most of a connection's buffer to other messages.
    private static let windowBytesMin = 32 << 10
    private static let windowBytesMax = ControlLimit.waitingBytesMax / 2
    /// The most bytes that are held back. Each transfer adds up to half a megabyte, and all groups may be transferred at once.
    private static let heldBytesMax = 1 << 30

    private var held: Deque<(kind: UInt16, bytes: [UInt8])> = []
    private var heldBytes = 0
    private var unconfirmed: Deque<(byteCount: Int, sentAt: Int64)> = []
    private var unconfirmedBytes = 0
    private var windowBytes = Pacer.windowBytesMin
    private var leastDelay = Int64.max
    private var confirmedAt: Int64 = 0
    private var confirmedInTimeAt: Int64 = 0

    /// Queues a message. Returns false if too many bytes are held back.
    mutating func add(_ kind: UInt16, _ bytes: [UInt8]) -> Bool {
        held.append((kind, bytes))
        heldBytes += bytes.count
        return heldBytes <= Self.heldBytesMax
    }

    /// Removes and returns the next message, if the window has room for it.
    mutating func next(at time: Int64) -> MeshMessage? {
        guard let (kind, bytes) = held.first else { return nil }
        guard unconfirmed.isEmpty || unconfirmedBytes + bytes.count <= windowBytes else { return nil }
        if unconfirmed.isEmpty, time - confirmedAt > Self.pauseMax {
            windowBytes = Self.windowBytesMin
            leastDelay = .max
        }
        held.removeFirst()
        heldBytes -= bytes.count
        unconfirmed.append((bytes.count, time))
        unconfirmedBytes += bytes.count
        return .paced(kind: kind, bytes)
    }

    /// Notes that the oldest unconfirmed message has arrived. Returns false if there is no such message.
    mutating func confirm(at time: Int64) -> Bool {
        guard let (byteCount, sentAt) = unconfirmed.popFirst() else { return false }
        let delay = time - sentAt
        leastDelay = min(leastDelay, delay)
        if delay - leastDelay <= Self.addedDelayMax {
            confirmedInTimeAt = time
            if !held.isEmpty { windowBytes = min(windowBytes + byteCount / 2, Self.windowBytesMax) }
        } else if time - confirmedInTimeAt > Self.lateIntervalMax {
            windowBytes = max(windowBytes - byteCount / 2, Self.windowBytesMin)
        }
        unconfirmedBytes -= byteCount
        confirmedAt = time
        return true
    }
}
