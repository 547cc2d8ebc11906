import DequeModule
import LockstepFabric
import LockstepProtocol

/// The messages delivered to a late replica until it has the state. They are copies, so that the senders may reuse that
/// part of their rings.
///
/// The state is another replica's at one position of one view. This replica still has to execute the messages kept from
/// there on, through as many views as the transfer takes.
package struct Backlog {
    /// The limit of kept bytes. At the limit the senders wait, unless the group is durable.
    package static let bytesMax = 1 << 28
    /// The memory that a message takes besides its bytes.
    private static let messageOverhead = 64

    private var entries: Deque<Entry> = []
    package private(set) var bytes = 0
    /// True once the state has begun to arrive.
    private(set) var hasState = false
    /// True if nothing will be executed, because the state could not be taken.
    private(set) var isDiscarding = false

    /// Nil unless the group is durable.
    var rounds: CatchUpRounds?
    /// True if messages were dropped that follow the arriving state.
    private(set) var hasGap = false
    /// The position after the last message of the present view that was dropped.
    private var droppedEnd: UInt64 = 0

    private enum Entry {
        case view(ClusterView, GroupPart)
        case message(KeptMessage)
        /// A message that no replica runs.
        case skipped(KeptMessage)
    }

    init(_ rounds: CatchUpRounds?) { self.rounds = rounds }

    private var dropsMessages: Bool { rounds?.drops(keptBytes: bytes) == true }
    private var hasRoom: Bool { rounds?.takesMessage ?? (bytes < Self.bytesMax) }

    /// True if the transfer may still give the replica its state.
    var isPromising: Bool { hasState && !isDiscarding }

    /// Stores the deliverable messages; returns false if there are none, or there is no room.
    mutating func keep(from core: inout OrderedMulticast, _ bulk: BulkStore?, isEnding: Bool = false)
        throws(ProtocolError) -> Bool
    {
        var hasKept = false
        while isEnding || hasRoom, let message = try core.next() {
            hasKept = true
            let kept = try KeptMessage(message, from: bulk)
            if isDiscarding { continue }
            if dropsMessages { dropMessages() }
            rounds?.noteMessage(bytes: Self.size(of: kept))
            bytes += Self.size(of: kept)
            entries.append(.message(kept))
        }
        return hasKept
    }

    private mutating func dropMessages() {
        if case .message(let last)? = entries.last { droppedEnd = last.position + 1 }
        entries.removeAll { if case .view = $0 { false } else { true } }
        bytes = 0
        hasGap = hasState
    }

    /// Keeps a message that all replicas pass over.
    mutating func keep(skipped message: OrderedMulticast.Message) {
        if !isDiscarding { entries.append(.skipped(KeptMessage(message))) }
    }

    /// Notes that a view begins. Without a state it drops the kept messages, which the coming state includes, and
    /// returns false: the replica then begins with this view.
    mutating func begin(_ view: ClusterView, _ part: GroupPart) -> Bool {
        if isDiscarding { return true }
        droppedEnd = 0
        if hasState {
            entries.append(.view(view, part))
        } else {
            entries = []
            bytes = 0
        }
        return hasState
    }

    /// Notes the arrival of the state at `position` of the present view, and drops the messages before it.
    mutating func noteState(at position: UInt64) {
        hasState = true
        hasGap = position < droppedEnd
        // If this transfer breaks off, the next source may be further behind.
        droppedEnd = max(droppedEnd, position)
        while case .message(let message)? = entries.first, message.position < position {
            bytes -= Self.size(of: message)
            entries.removeFirst()
        }
    }

    /// Notes that the transfer broke off, so another state is needed, from the present view on. Returns how that view
    /// began, unless the replica knows it already.
    mutating func loseState() -> (view: ClusterView, part: GroupPart)? {
        hasState = false
        var last: (ClusterView, GroupPart)?
        var kept: Deque<Entry> = []
        for entry in entries {
            if case .view(let view, let part) = entry {
                last = (view, part)
                kept = []
            } else {
                kept.append(entry)
            }
        }
        entries = kept
        bytes = kept.reduce(0) { if case .message(let message) = $1 { $0 + Self.size(of: message) } else { $0 } }
        return last
    }

    private static func size(of message: KeptMessage) -> Int { message.byteCount + messageOverhead }

    /// Keeps nothing from here on.
    mutating func discard() {
        isDiscarding = true
        rounds = nil
        entries = []
        bytes = 0
    }

    /// Executes the stored messages, after the state is restored.
    func replay(to features: ReplicaFeatures) {
        for entry in entries {
            switch entry {
            case .view(let view, let part):
                features.awaitedState.begin(view, part)
            case .message(let message):
                features.awaitedState.execute(message)
            case .skipped(let message):
                message.withMessage { features.requiredSkipper.skip($0, nil) }
            }
        }
    }
}
