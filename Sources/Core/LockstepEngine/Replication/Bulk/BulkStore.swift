import LockstepFabric
import LockstepProtocol
import Synchronization

/// A bug in bulk transfers that a simulation injects, to see that its checkers notice.
package enum BulkBug: Sendable {
    /// A descriptor is sent before all blocks have arrived.
    case orderEarly
    /// A buffer is used again before its readers have released it.
    case reuseEarly
    /// A descriptor is sent again in the next view.
    case carryDescriptor
}

/// The large messages of a node's groups, from the time when they are spread until a replica takes them.
///
/// `docs/internals/bulk.md` has the protocol. A message is spread within one view, and its descriptor is valid only in that view.
package final class BulkStore: Sendable {
    /// The result of spreading a message.
    enum Outcome {
        case everywhere
        case viewEnded
        /// The message has to travel in parts.
        case refused
    }

    /// A message of this node in a buffer of its pool.
    struct Staged {
        let loan: BufferPool.Loan
        /// The offsets of the message in the buffer.
        let range: Range<Int>

        var bytes: SharedBytes { loan.bytes[range] }

        /// The message for its sender, who may change it until it is spread.
        var bytesToWrite: UnsafeMutableRawBufferPointer {
            UnsafeMutableRawBufferPointer(rebasing: loan.envelope.memory[range])
        }
    }

    /// Runs a closure with the relay of a view on the first poller, unless that view is over.
    typealias Relaying = @Sendable (_ view: UInt64, _ body: @escaping @Sendable (BlockRelay) -> Void) -> Void

    private struct State {
        /// The view in which messages can be spread, with the other members that share this node's memory; nil while it is wedged.
        var present: (view: UInt64, near: PeerSet)?
        /// The earliest view in which a poller may still take messages.
        var firstView: UInt64 = 1
        /// The messages that this node has sent, or received in blocks.
        var messages: [UInt64: (bytes: SharedBytes, view: UInt64)] = [:]
        var mapped: [UInt64: MappedBuffer] = [:]
        /// The replies of the messages that are being spread.
        var waiting: [UInt64: [PendingReply]] = [:]
        /// The offsets of the slots for each peer's frames.
        var windows: [Peer: Int] = [:]
        var mesh: (any MeshPort)?
        var relaying: Relaying?
        /// The device that writes blocks in the present view; nil if all blocks travel in slots.
        var pinner: (any BufferPinner)?
    }

    /// The longest wait for a member to map a buffer.
    private static let offerTimeout = Duration.seconds(1)

    package let injectedBug = Mutex<BulkBug?>(nil)
    let layout: BulkLayout
    package let pool: BufferPool
    private let region: SharedMemoryRegion
    private let state = Mutex(State())

    /// - Parameter layout: Its words must be allocated in the region.
    package init(_ region: SharedMemoryRegion, _ layout: BulkLayout, poolBytes: Int) {
        self.region = region
        pool = BufferPool(limit: poolBytes, layout)
        self.layout = layout
    }

    package func begin(over mesh: any MeshPort) {
        state.withLock { $0.mesh = mesh }
        pool.begin(over: mesh)
    }

    // MARK: - Sending

    /// Returns a message in a buffer of the pool, where it may be already; nil if the pool is used up.
    func stage(_ message: CallArguments) -> Staged? {
        if let envelope = message.envelope, let loan = BufferPool.Loan(envelope, from: pool),
            let range = message.withBytes({ loan.bytes.range(of: $0) })
        {
            return Staged(loan: loan, range: range)
        }
        guard let loan = pool.lend(message.byteCount) else { return nil }
        message.withBytes { loan.envelope.content.copyMemory(from: $0) }
        return Staged(loan: loan, range: Envelope.margin..<Envelope.margin + message.byteCount)
    }

    /// Makes a message readable at the other replicas of a view, and calls `order` with its descriptor when all of them have it.
    ///
    /// - Parameter order: Gives the descriptor a position in that view. It returns nil if the view has ended.
    /// - Returns: The result of `order`, if there is one, and the outcome.
    /// - Throws: ``LockstepError/Code/notExecuted`` at the deadline, `CancellationError`, or the error of `order`.
    nonisolated(nonsending) func spread<Value>(
        _ message: Staged, to replicas: [ClusterView.Member], in view: UInt64, by deadline: Int64,
        order: nonisolated(nonsending) (BulkDescriptor) async throws -> Value?
    ) async throws -> (value: Value?, outcome: Outcome) {
        let id = randomNumber() | 1
        let mapped = PendingReply(onCancel: .ends)
        let received = PendingReply(onCancel: .ends)
        let present = state.withLock { state -> (near: PeerSet, relaying: Relaying?, pinner: (any BufferPinner)?)? in
            guard let present = state.present, present.view == view else { return nil }
            state.messages[id] = (message.bytes, view)
            state.waiting[id] = [mapped, received]
            return (present.near, state.relaying, state.pinner)
        }
        guard let (near, relaying, pinner) = present else { return (nil, .viewEnded) }
        let far = replicas.filter { !near.contains($0.peer) }
        var value: Value?
        defer {
            state.withLock { $0.waiting[id] = nil }
            if value == nil {
                drop(id)
                pool.withdraw(message.loan)
                relaying?(view) { $0.withdraw(id, from: PeerSet(far.map(\.peer))) }
            }
        }
        pool.share(message.loan, for: id, with: replicas.filter { near.contains($0.peer) }, in: view, reply: mapped)
        let injectedBug = injectedBug.withLock(\.self)
        if injectedBug == .reuseEarly { pool.withdraw(message.loan) }
        if far.isEmpty || injectedBug == .orderEarly { received.succeed(Outcome.everywhere) }
        if !far.isEmpty {
            let bytes = MessageBytes(bytes: message.bytes, pin: pinner.flatMap { pool.pin(message.loan, by: $0) })
            let transfers = Self.transfers(of: message, to: far)
            relaying?(view) { $0.send(bytes, as: id, transfers, reply: received) }
        }
        var outcome = try await Self.outcome(of: mapped, by: min(deadline, Self.offerTimeout.deadline)) ?? .refused
        if outcome == .everywhere {
            guard let ofBlocks = try await Self.outcome(of: received, by: deadline) else { throw Self.tooSlow }
            outcome = ofBlocks
        }
        guard outcome == .everywhere else { return (nil, outcome) }
        value = try await order(BulkDescriptor(id: id, buffer: message.loan.id, range: message.range))
        return (value, value == nil ? .viewEnded : .everywhere)
    }

    /// Returns the outcome that a reply gets; nil at the deadline.
    private nonisolated(nonsending) static func outcome(of reply: PendingReply, by deadline: Int64) async throws
        -> Outcome?
    {
        var alarm = DeadlineAlarm()
        if !reply.isAnswered { alarm.set(by: deadline, { reply.fail(tooSlow) }) }
        defer { alarm.clear() }
        do { return try await reply.value(as: Outcome.self) } catch is LockstepError { return nil }
    }

    private static let tooSlow = LockstepError(
        .notExecuted,
        "The call did not run, because its arguments had not reached all replicas by the deadline. Give it more time with `within`."
    )

    /// Groups the receivers by the bytes that they will read.
    private static func transfers(of message: Staged, to receivers: [ClusterView.Member]) -> [BlockRelay.Transfer] {
        guard let shares = message.loan.envelope.shares else {
            return [BlockRelay.Transfer(receivers: PeerSet(receivers.map(\.peer)), ranges: [0..<message.range.count])]
        }
        let start = Envelope.margin - message.range.lowerBound
        let margins = [0..<start, start + message.loan.envelope.content.count..<message.range.count]
        return Dictionary(grouping: receivers) { shares[$0.incarnation] ?? 0..<0 }.map { share, members in
            BlockRelay.Transfer(
                receivers: PeerSet(members.map(\.peer)),
                ranges: margins + [start + share.lowerBound..<start + share.upperBound])
        }.sorted { $0.receivers.bits < $1.receivers.bits }
    }

    /// Returns the offset of the slots for a peer's frames; nil if the region has no room for them.
    func window(for peer: Peer) -> Int? {
        state.withLock { state in
            // The only error is a full region, which the result reports.
            state.windows[peer] = state.windows[peer] ?? (try? region.allocate(BlockLink.windowBytes(layout)))
            return state.windows[peer]
        }
    }

    // MARK: - Receiving

    /// False if no descriptor that this node has received so far is still to be taken: a descriptor is sent only after its message has arrived.
    var mayHaveMessages: Bool { state.withLock { !$0.messages.isEmpty || !$0.mapped.isEmpty } }

    /// Returns the message that a descriptor stands for, once; nil if this node lacks it.
    func take(_ descriptor: BulkDescriptor) -> SharedBytes? {
        let (kept, buffer) = state.withLock {
            ($0.messages.removeValue(forKey: descriptor.id), $0.mapped[descriptor.buffer])
        }
        return kept?.bytes ?? buffer?.read(descriptor)
    }

    /// Returns the message that a payload stands for, once; nil if the payload is no descriptor.
    func take(describedBy payload: UnsafeRawBufferPointer) throws(ProtocolError) -> SharedBytes? {
        guard let descriptor = BulkDescriptor(payload) else { return nil }
        guard let bytes = take(descriptor) else { throw .missingMessage }
        return bytes
    }

    /// Makes and pins a buffer on another thread, because that takes a twentieth of a second for 100 MB.
    ///
    /// - Parameter body: Runs with the relay unless the view is over. It gets nil if the pool is used up, or if the memory cannot be locked.
    func prepareBuffer(
        ofBytes count: Int, pinnedBy pinner: any BufferPinner, in view: UInt64,
        then body: @escaping @Sendable (BlockRelay, BufferPool.PinnedLoan?) -> Void
    ) {
        BlockingThread.run(named: "lockstep-pin") { [pool, relaying = state.withLock(\.relaying)] in
            let buffer = pool.lend(count).flatMap { loan in
                pool.pin(loan, by: pinner).map { BufferPool.PinnedLoan(loan: loan, pin: $0) }
            }
            relaying?(view) { body($0, buffer) }
        }
    }

    /// Keeps a message whose blocks have all arrived.
    func keep(_ bytes: SharedBytes, as id: UInt64, in view: UInt64) {
        state.withLock { $0.messages[id] = (bytes, view) }
    }

    func drop(_ id: UInt64) { _ = state.withLock { $0.messages.removeValue(forKey: id) } }

    /// Handles a message of the mesh. A message that no correct node sends is ignored.
    package func take(_ bytes: [UInt8], from node: UInt64, _ descriptor: Descriptor?) {
        switch try? WireReader.value(in: bytes) as BufferMessage {
        case .offer(let id, let size, let slot, let peer, let view):
            guard (0..<layout.buffers).contains(slot), (0..<layout.peers).contains(peer), size > 0 else { return }
            // A buffer that cannot be mapped is refused below, and the update travels in parts.
            let buffer = descriptor.flatMap { try? SharedMemoryBlock(mapping: $0.number, size: size) }.map {
                MappedBuffer($0, of: node, in: view, releasingAt: layout.released(slot, of: Peer(peer)), of: region)
            }
            let mesh = state.withLock { state in
                guard let buffer, state.mesh != nil, state.mapped[id] == nil else { return state.mesh }
                for former in state.mapped.values where former.word == buffer.word && former.view <= view {
                    former.retire(after: view)
                }
                state.mapped[id] = buffer
                return state.mesh
            }
            BufferMessage.answer(buffer: id, isMapped: buffer != nil).send(to: node, over: mesh)
        case .answer(let id, let isMapped): pool.note(id, isMapped: isMapped, by: node)
        case .retire(let id, let view):
            // Unmapping takes long, so it happens after the lock.
            _ = state.withLock { state -> MappedBuffer? in
                state.mapped[id]?.retire(after: view)
                return view < state.firstView ? state.mapped.removeValue(forKey: id) : nil
            }
        case nil: break
        }
    }

    // MARK: - Views, on the first poller

    /// Begins a view. Returns its relay; nil if all members share this node's memory.
    func enter(_ view: ClusterView, on fabric: any Fabric, relaying: @escaping Relaying) -> BlockRelay? {
        let others = view.members.map(\.peer).filter { $0 != view.me.peer }
        let near = others.filter(fabric.sharesMemory)
        pool.enter(view, Dictionary(uniqueKeysWithValues: near.map { ($0, fabric.peerRegion(of: $0)) }))
        let pinner = others.compactMap { fabric.blockChannel(to: $0)?.pinner }.first
        state.withLock {
            $0.pinner = pinner
            $0.present = (view.number, PeerSet(near))
            $0.relaying = relaying
        }
        // A receiver also forwards blocks to the members of its own host.
        return near.count < others.count ? BlockRelay(self, in: view, with: others, on: fabric) : nil
    }

    /// Ends the spreading of messages in the present view.
    func wedge() {
        let waiting = state.withLock { state in
            state.present = nil
            return state.waiting.sorted { $0.key < $1.key }.flatMap(\.value)
        }
        for reply in waiting { reply.succeed(Outcome.viewEnded) }
    }

    /// Drops all that only earlier views needed. Every poller must have begun `view`.
    func forget(before view: ClusterView) {
        let members = Set(view.members.map(\.incarnation))
        _ = state.withLock { state in
            defer {
                state.firstView = view.number
                state.messages = state.messages.filter { $0.value.view >= view.number }
                state.mapped = state.mapped.filter { $0.value.isNeeded(from: view.number) }
            }
            for buffer in state.mapped.values where buffer.view < view.number && !members.contains(buffer.owner) {
                buffer.retire(after: 0)
            }
            return (state.messages, state.mapped)
        }
    }

    /// Frees all memory, because the node is out of its cluster.
    func close() {
        wedge()
        _ = state.withLock { exchange(&$0, with: State()) }
        pool.close()
    }
}
