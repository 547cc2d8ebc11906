import LockstepFabric
import LockstepProtocol

/// A group whose messages are bytes, for programs that bring their own encoding.
///
/// ```swift
/// let ticks = try await node.hostRaw("ticks") { Ticker() }
/// try await ticks.post(byteCount: 8) { $0.storeBytes(of: 42, as: UInt64.self) }
/// let last = try await ticks.read { $0.last }
/// ```
///
/// Bytes are written where the other members read them: into this node's ring. When it is full, tasks wait, in the
/// order in which they came. A closure that throws withdraws its message.
@_spi(RawGroups)
public struct RawGroup<Receiver: RawReceiver>: Sendable {
    private let channel: CallChannel

    package init(_ channel: CallChannel) { self.channel = channel }

    /// The group's name.
    public var id: GroupID { channel.group }

    /// The longest message, in bytes; 0 if this member does not send.
    public var byteCountMax: Int { channel.current.queue.payloadMax }

    /// Sends a message and returns as soon as its place among this node's messages is fixed.
    ///
    /// - Throws: The error of `fill`, ``LockstepError``, or `CancellationError` if the task is cancelled while it waits
    ///   for room.
    @inlinable
    nonisolated(nonsending) public func post(byteCount: Int, _ fill: (inout MutableRawSpan) throws -> Void) async throws
    {
        try await post(upTo: 1, byteCount: byteCount) { try fill(&$1) }
    }

    /// Sends up to `count` messages of one length, as many as there is room for and at least one, and returns how many.
    /// `fill` is given the number of each, from 0. If it throws, the messages before that are sent.
    @inlinable
    @discardableResult
    nonisolated(nonsending) public func post(
        upTo count: Int, byteCount: Int, _ fill: (Int, inout MutableRawSpan) throws -> Void
    ) async throws -> Int {
        guard count > 0 else { return 0 }
        let (group, space) =
            if let space = try claimNow(byteCount, upTo: count) {
                (self, space)
            } else {
                try await claim(byteCount, upTo: count)
            }
        try group.write(space, fill)
        try group.commit(space)
        if CallerTurn.isOver(lookingOneIn: 32) { await Task.yield() }
        return space.count
    }

    /// Sends a message and waits until it is stable, which is when every member holds it, and has been received here.
    /// Returns its position.
    ///
    /// A task that is cancelled while it waits for room has sent nothing, and gets `CancellationError`; later, it gets
    /// ``LockstepError/Code/outcomeUnknown``.
    @inlinable
    @discardableResult
    nonisolated(nonsending) public func send(byteCount: Int, _ fill: (inout MutableRawSpan) throws -> Void) async throws
        -> UInt64
    {
        // The usual case stands apart, because choosing between two groups counts references.
        if let space = try claimNow(byteCount, upTo: 1) { return try await commit(space, filledBy: fill).value() }
        let (group, space) = try await claim(byteCount, upTo: 1)
        return try await group.commit(space, filledBy: fill).value()
    }

    /// Looks at this node's receiver, or changes it, between two messages.
    public func read<Value: Sendable>(_ body: @escaping @Sendable (inout Receiver) -> Value) async throws -> Value {
        try await channel.current.onPoller { loop, groupIndex in
            (loop.replica(groupIndex: groupIndex) as? RawReplica<Receiver>).map { body(&$0.receiver.value) }
        }
    }

    /// Returns the group's status on this node. ``GroupStatus/updates`` counts the messages received; there is no state
    /// to hash.
    public func status() async throws -> GroupStatus {
        try await channel.current.status(hashingState: false)
    }

    // MARK: - Space in the ring

    /// Claims space without waiting; nil if there is no room, or if the node has rejoined. It is tried first, because a
    /// call that can suspend costs more.
    @usableFromInline
    func claimNow(_ byteCount: Int, upTo count: Int) throws -> RingSpace? {
        channel.isCurrent ? try channel.queue.claimNow(byteCount, upTo: count) : nil
    }

    /// Claims space in the node's present incarnation, and returns it with the group that must commit it.
    @usableFromInline
    nonisolated(nonsending) func claim(_ byteCount: Int, upTo count: Int) async throws -> (RawGroup, RingSpace) {
        let present = channel.current
        if let space = try present.queue.claimNow(byteCount, upTo: count) { return (RawGroup(present), space) }
        let space = try await present.queue.waitForSpace(byteCount, upTo: count, deadline: present.deadline)
        return (RawGroup(present), space)
    }

    /// Fills the messages of a claim. If `fill` throws, the messages before are sent and the rest is withdrawn.
    @inlinable @inline(__always)
    func write(_ space: RingSpace, _ fill: (Int, inout MutableRawSpan) throws -> Void) throws {
        for index in 0..<space.count {
            do {
                var span = space.bytes(index).mutableBytes
                try fill(index, &span)
            } catch {
                withdraw(space, from: index)
                throw error
            }
        }
    }

    /// Fills and commits the one message of a claim, for a task that awaits the reply.
    @inlinable @inline(__always)
    func commit(_ space: RingSpace, filledBy fill: (inout MutableRawSpan) throws -> Void) throws -> PendingReply {
        try write(space) { try fill(&$1) }
        return try commitAwaiting(space)
    }

    @usableFromInline
    func commit(_ space: RingSpace) throws { try channel.queue.commit(space) }

    @usableFromInline
    func commitAwaiting(_ space: RingSpace) throws -> PendingReply {
        try channel.queue.commit(space, for: .awaiting(deadline: channel.deadline)) ?? .unawaited
    }

    @usableFromInline
    func withdraw(_ space: RingSpace, from index: Int) { channel.queue.withdraw(space, from: index) }
}

/// Hands the messages of a raw group to its receiver.
package final class RawReplica<Receiver: RawReceiver>: Replica, ReplicaState {
    fileprivate let receiver: ThreadBound<Receiver>
    private let count = ThreadBound<UInt64>(0)
    private let messages = MessageBuffer()
    private let pace = ThreadBound(MethodPace())
    /// A receiver has one method, which takes messages.
    private static var method: UInt32 { 0 }

    package init(_ receiver: Receiver) { self.receiver = ThreadBound(receiver) }

    package func deliver(from core: inout OrderedMulticast, own: inout OwnMessages) throws(ProtocolError) -> Bool {
        var count = 0
        var hasMore = true
        while hasMore {
            let batch = try messages.take(from: &core)
            hasMore = batch.count == MessageBuffer.capacity
            guard !batch.isEmpty else { break }
            count += batch.count
            let start = pace.value.begin(Self.method)
            receiver.value.receive(RawBatch(batch))
            if let start { pace.value.end(Self.method, begunAt: start) }
            own.take(batch, stable: core.stable)
        }
        own.noteStable(below: core.stable)
        self.count.value += UInt64(count)
        return count > 0
    }

    package func deliverShort(
        from core: inout OrderedMulticast, own: inout OwnMessages
    ) throws(ProtocolError) -> (hasDelivered: Bool, isMoreLeft: Bool) {
        if pace.value.isShort(Self.method) { return (try deliver(from: &core, own: &own), false) }
        return (false, try core.next { _ in false }.isMoreLeft)
    }

    package var figures: ReplicaFigures { ReplicaFigures(updates: count.value, calls: count.value) }

    package func inspect(_ body: @escaping @Sendable ((any ReplicaState)?) -> Void) { body(self) }

    package func makeFeatures() -> ReplicaFeatures { ReplicaFeatures(self) }
}
