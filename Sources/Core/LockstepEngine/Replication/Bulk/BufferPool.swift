import LockstepFabric
import Synchronization

/// A message about a buffer, between two members of one host.
package enum BufferMessage: Codable, Sendable {
    /// Comes with the buffer's descriptor. `peer` is the place of the buffer's owner in that view.
    case offer(buffer: UInt64, size: Int, slot: Int, peer: Int, view: UInt64)
    case answer(buffer: UInt64, isMapped: Bool)
    /// No descriptor of a later view names the buffer.
    case retire(buffer: UInt64, after: UInt64)

    /// The mesh's number for these messages.
    package static let kind: UInt16 = 7

    func send(with descriptor: Descriptor? = nil, to node: UInt64, over mesh: (any MeshPort)?) {
        mesh?.send(Self.kind, WireWriter.bytes(ofPlain: self), with: descriptor, to: node)
    }
}

/// The shared memory in which a node writes its large messages, and in which the members of its host read them.
///
/// New shared memory is ten times slower than memory that has been used, so buffers are kept. A buffer is used again when each reader has
/// said in its own region that it has released the last message. A reader that is left out of a view may never say so, and may still be
/// reading. So a buffer with an unreleased message of an earlier view is given up, and never written again.
package final class BufferPool: Sendable {
    /// The time after which an unused buffer is freed.
    private static let idleTime = Duration.seconds(5)

    /// A buffer that some task or replica of this node uses. It returns to the pool with the last reference to its envelope.
    struct Loan: Sendable {
        let envelope: Envelope
        private let lent: LentBuffer

        /// Returns the loan to which an envelope belongs; nil if the envelope is not from `pool`.
        init?(_ envelope: Envelope, from pool: BufferPool) {
            guard let lent = envelope.owner as? LentBuffer, lent.pool === pool else { return nil }
            self.envelope = envelope
            self.lent = lent
        }

        fileprivate init(_ count: Int, of block: SharedMemoryBlock, id: UInt64, at slot: Int, in pool: BufferPool) {
            lent = LentBuffer(block, id: id, at: slot, in: pool)
            envelope = Envelope(block.bytesToWrite(0..<count + 2 * Envelope.margin), owner: lent)
        }

        var id: UInt64 { lent.id }
        fileprivate var slot: Int { lent.slot }

        var content: SharedBytes { bytes[Envelope.margin..<Envelope.margin + envelope.content.count] }

        /// The content with its margins.
        var bytes: SharedBytes {
            SharedBytes(buffer: UnsafeRawBufferPointer(envelope.memory), owner: envelope, isPooled: true)
        }
    }

    /// A loan that a device can read and write.
    struct PinnedLoan: Sendable {
        let loan: Loan
        let pin: PinnedBuffer
    }

    /// The owner of the memory of a ``Loan``.
    private final class LentBuffer: Sendable {
        let pool: BufferPool
        let id: UInt64
        let slot: Int
        private let block: SharedMemoryBlock

        init(_ block: SharedMemoryBlock, id: UInt64, at slot: Int, in pool: BufferPool) {
            self.pool = pool
            self.id = id
            self.slot = slot
            self.block = block
        }

        deinit { pool.takeBack(slot) }
    }

    private struct Buffer {
        let id = randomNumber()
        let size: Int
        /// Nil while the memory is being made.
        var block: SharedMemoryBlock?
        /// The buffer's registration with an RDMA device. It lasts as long as the buffer, because pinning costs as much as copying.
        var pin: PinnedBuffer?
        /// Nil while the buffer is lent.
        var returnedAt: Int64?
        /// The last message, and the members that may still read it.
        var use = (message: 0 as UInt64, view: 0 as UInt64, readers: PeerSet())
        /// True if a reader of an earlier view may never release the buffer.
        var isGivenUp = false
        /// The members that were offered the buffer, by incarnation; true for those that have mapped it.
        var holders: [UInt64: Bool] = [:]
        var offer: (missing: Set<UInt64>, reply: PendingReply)?
    }

    private struct State {
        var buffers: [Buffer?]
        var mesh: (any MeshPort)?
        var view: ClusterView?
        /// The regions of the other members of this host, valid until the view ends.
        var peerRegions: [Peer: PeerRegion] = [:]
        var isTrimming = false

        var bytes: Int { buffers.reduce(0) { $0 + ($1?.size ?? 0) } }

        /// Returns the time at which the buffer of a slot came back; 0 if the slot is empty or its buffer is lent.
        func returnTime(of slot: Int) -> Int64 { buffers[slot]?.returnedAt ?? 0 }
    }

    /// The most bytes of all buffers.
    package let limit: Int
    private let layout: BulkLayout
    private let state: Mutex<State>

    init(limit: Int, _ layout: BulkLayout) {
        self.limit = limit
        self.layout = layout
        state = Mutex(State(buffers: Array(repeating: nil, count: layout.buffers)))
    }

    /// The bytes of all buffers.
    package var usedBytes: Int { state.withLock(\.bytes) }

    func begin(over mesh: any MeshPort) { state.withLock { $0.mesh = mesh } }

    // MARK: - Lending

    /// Returns a buffer for `count` bytes; nil if the pool is used up.
    func lend(_ count: Int) -> Loan? {
        guard count <= limit, let (slot, buffer) = state.withLock({ take(count + 2 * Envelope.margin, &$0) }) else {
            return nil
        }
        // Outside the lock, because backing 100 MB takes a twentieth of a second.
        // A lack of memory counts as a pool that is used up.
        guard let block = buffer.block ?? (try? SharedMemoryBlock(name: "lockstep-buffer", size: buffer.size)) else {
            state.withLock { $0.buffers[slot] = nil }
            return nil
        }
        if buffer.block == nil { state.withLock { $0.buffers[slot]?.block = block } }
        return Loan(count, of: block, id: buffer.id, at: slot, in: self)
    }

    /// Returns a free buffer that a device has pinned already; nil if there is none. The call does not block.
    func lendPinned(_ count: Int, by pinner: any BufferPinner) -> PinnedLoan? {
        let found = state.withLock { state in
            let pinned = freeSlots(&state).filter { state.buffers[$0]?.pin?.isPinned(by: pinner) == true }
            return takeFitting(count + 2 * Envelope.margin, among: pinned, &state)
        }
        guard let (slot, buffer) = found, let block = buffer.block, let pin = buffer.pin else { return nil }
        return PinnedLoan(loan: Loan(count, of: block, id: buffer.id, at: slot, in: self), pin: pin)
    }

    /// Returns the registration of a lent buffer; nil if its memory cannot be locked. The first call for a buffer blocks.
    func pin(_ loan: Loan, by pinner: any BufferPinner) -> PinnedBuffer? {
        guard let buffer = state.withLock({ $0.buffers[loan.slot] }), let block = buffer.block else {
            preconditionFailure("a lent buffer must stay in its slot")
        }
        if let pin = buffer.pin, pin.isPinned(by: pinner) { return pin }
        let pin = pinner.pin(block)
        state.withLock { $0.buffers[loan.slot]?.pin = pin }
        return pin
    }

    /// Returns the slots of the free buffers. The buffer that was used last comes first, because it is still in the cache.
    private func freeSlots(_ state: inout State) -> [Int] {
        state.buffers.indices.filter { isFree($0, &state) }.sorted {
            state.returnTime(of: $0) > state.returnTime(of: $1)
        }
    }

    private func takeFitting(_ needed: Int, among slots: [Int], _ state: inout State) -> (slot: Int, buffer: Buffer)? {
        guard let slot = slots.first(where: { (needed...2 * needed).contains(state.buffers[$0]?.size ?? 0) }) else {
            return nil
        }
        state.buffers[slot]?.returnedAt = nil
        return state.buffers[slot].map { (slot, $0) }
    }

    private func take(_ needed: Int, _ state: inout State) -> (slot: Int, buffer: Buffer)? {
        var free = freeSlots(&state)
        if let found = takeFitting(needed, among: free, &state) { return found }
        // Messages whose sizes differ by less than an eighth can share buffers.
        let step = max(Envelope.margin, 1 << (Int.bitWidth - needed.leadingZeroBitCount) / 16)
        let buffer = Buffer(size: (needed + step - 1) / step * step)
        guard free.reduce(state.bytes, { $0 - (state.buffers[$1]?.size ?? 0) }) + buffer.size <= limit else {
            return nil
        }
        while true {
            if state.bytes + buffer.size <= limit, let slot = state.buffers.firstIndex(where: { $0 == nil }) {
                state.buffers[slot] = buffer
                if !exchange(&state.isTrimming, with: true) { beginTrimming() }
                return (slot, buffer)
            }
            guard let slot = free.popLast() else { return nil }
            retire(slot, &state)
        }
    }

    private func isFree(_ slot: Int, _ state: inout State) -> Bool {
        guard state.buffers[slot]?.returnedAt != nil, var use = state.buffers[slot]?.use else { return false }
        if let me = state.view?.me.peer {
            for reader in use.readers
            where state.peerRegions[reader]?.loadAcquiring(layout.released(slot, of: me)) == use.message {
                use.readers.remove(reader)
            }
            state.buffers[slot]?.use = use
        }
        return use.readers.isEmpty
    }

    private func takeBack(_ slot: Int) {
        state.withLock { state in
            state.buffers[slot]?.returnedAt = now()
            if state.buffers[slot]?.isGivenUp == true { retire(slot, &state) }
        }
    }

    /// Frees a buffer here, and lets the other members unmap it.
    private func retire(_ slot: Int, _ state: inout State) {
        guard let buffer = state.buffers[slot].take() else { return }
        let message = BufferMessage.retire(buffer: buffer.id, after: buffer.isGivenUp ? buffer.use.view : 0)
        for node in buffer.holders.keys.sorted() { message.send(to: node, over: state.mesh) }
    }

    private func beginTrimming() {
        Task.detached { [weak self] in
            repeat { try await sleep(for: Self.idleTime / 2) } while self?.trim() == true
        }
    }

    /// Frees the buffers that have not been used for a while. Returns false if none is left.
    private func trim() -> Bool {
        state.withLock { state in
            for slot in state.buffers.indices where isFree(slot, &state) {
                if state.returnTime(of: slot) < now() - Self.idleTime.nanoseconds { retire(slot, &state) }
            }
            state.isTrimming = state.bytes > 0
            return state.isTrimming
        }
    }

    // MARK: - Readers

    /// Notes that some members of this host will read a message in a buffer. `reply` gets a ``BulkStore/Outcome`` when all of them have
    /// mapped the buffer.
    func share(
        _ loan: Loan, for message: UInt64, with readers: [ClusterView.Member], in view: UInt64, reply: PendingReply
    ) {
        let outcome = state.withLock { state -> BulkStore.Outcome? in
            guard let me = state.view?.me, state.view?.number == view, var buffer = state.buffers[loan.slot] else {
                return .viewEnded
            }
            defer { state.buffers[loan.slot] = buffer }
            buffer.use = (message, view, PeerSet(readers.map(\.peer)))
            let missing = readers.map(\.incarnation).filter { buffer.holders[$0] != true }
            guard !missing.isEmpty else { return .everywhere }
            // Without a free descriptor, the update travels in parts.
            guard let descriptor = try? buffer.block?.descriptor.map(Descriptor.init(copying:)) else { return .refused }
            let offer = BufferMessage.offer(
                buffer: buffer.id, size: buffer.size, slot: loan.slot, peer: me.peer.index, view: view)
            for node in missing {
                buffer.holders[node] = false
                offer.send(with: descriptor, to: node, over: state.mesh)
            }
            buffer.offer = (Set(missing), reply)
            return nil
        }
        if let outcome { reply.succeed(outcome) }
    }

    /// Notes a member's answer to an offer.
    func note(_ id: UInt64, isMapped: Bool, by node: UInt64) {
        let reply = state.withLock { state -> PendingReply? in
            guard let slot = state.buffers.firstIndex(where: { $0?.id == id }) else { return nil }
            state.buffers[slot]?.holders[node] = isMapped
            guard state.buffers[slot]?.offer?.missing.remove(node) != nil,
                !isMapped || state.buffers[slot]?.offer?.missing.isEmpty == true
            else { return nil }
            return state.buffers[slot]?.offer.take()?.reply
        }
        reply?.succeed(isMapped ? BulkStore.Outcome.everywhere : .refused)
    }

    /// Notes that the message in a buffer has got no position, so that no member will read it.
    func withdraw(_ loan: Loan) { state.withLock { $0.buffers[loan.slot]?.use.readers = PeerSet() } }

    // MARK: - Views

    /// Ends the present view, while the regions of its members are still mapped.
    func leaveView() {
        state.withLock { state in
            for slot in state.buffers.indices where !isFree(slot, &state) {
                guard state.buffers[slot]?.use.readers.isEmpty == false else { continue }
                state.buffers[slot]?.isGivenUp = true
                if state.buffers[slot]?.returnedAt != nil { retire(slot, &state) }
            }
            state.view = nil
            state.peerRegions = [:]
        }
    }

    func enter(_ view: ClusterView, _ peerRegions: [Peer: PeerRegion]) {
        state.withLock { state in
            state.view = view
            state.peerRegions = peerRegions
            let members = Set(view.members.map(\.incarnation))
            for slot in state.buffers.indices {
                guard let holders = state.buffers[slot]?.holders else { continue }
                state.buffers[slot]?.holders = holders.filter { members.contains($0.key) }
            }
        }
    }

    /// Frees all buffers that are not lent, and the others when they return.
    func close() {
        state.withLock { state in
            state.view = nil
            state.peerRegions = [:]
            state.mesh = nil
            for slot in state.buffers.indices {
                state.buffers[slot]?.isGivenUp = true
                if state.buffers[slot]?.returnedAt != nil { retire(slot, &state) }
            }
        }
    }
}
