import CLockstep

/// Posts one channel's writes to one peer.
///
/// Writes are collected and posted as one linked list, so that the device is told once. Data that may change later is
/// copied to its request's slot when it is added. One request in many asks for a completion, which frees all before it.
///
/// When the queue is full, a poller waits for a completion, at most until the device gives the peer up. The membership's thread
/// would miss its heartbeats to all other peers meanwhile, so its writes go to a backlog.
final class VerbsSender {
    static let slotBytes = 256
    /// The time allowed for the last writes, in nanoseconds.
    private static let lastWordsMax: Int64 = 5_000_000
    /// The limit of writes in the backlog, which is 4 MiB. A peer that is further behind is given up.
    private static let backlogMax = 1 << 14

    private struct LateWrite {
        let bytes: [UInt8]
        let offset: Int
        let isLast: Bool
        var isWaking = false
    }

    private let connection: VerbsConnection
    private let end: VerbsConnection.End
    private let slots: Region
    private let target: VerbsTarget
    private let depth: UInt64
    private let counters: VerbsCounters
    private let mayWait: Bool
    private var writes: [lockstep_verbs_write] = []
    /// The writes for which the queue had no room, oldest first.
    private var backlog: [LateWrite] = []
    private var completed = [lockstep_verbs_completion](repeating: lockstep_verbs_completion(), count: 16)
    /// The numbers of requests added and completed.
    private var (added, done): (UInt64, UInt64) = (0, 0)
    /// True if the device has given up on the peer or refuses requests: no more data is sent or received.
    private(set) var isBroken = false

    /// - Parameter mayWait: False if the calling thread must not wait for the peer. It may then add copies only.
    init(_ connection: VerbsConnection, to target: VerbsTarget, depth: Int, mayWait: Bool, counters: VerbsCounters) {
        self.connection = connection
        end = connection.sender
        slots = connection.slots.region
        self.target = target
        self.depth = UInt64(depth)
        self.mayWait = mayWait
        self.counters = counters
        writes.reserveCapacity(Int(LOCKSTEP_VERBS_WRITES_MAX))
    }

    /// True if writes wait for a later ``post(waking:)``.
    var hasBacklog: Bool { !backlog.isEmpty }

    private var isFull: Bool { added - done == depth }

    /// Adds a write of bytes that may change afterwards. They must fit a slot.
    ///
    /// - Parameter isLast: True for a write whose completion ``drain()`` waits for.
    func add(copyOf bytes: UnsafeRawBufferPointer, to offset: Int, isLast: Bool = false) {
        guard !mayWait, !isBroken, isFull || hasBacklog else { return stage(bytes, to: offset, isLast: isLast) }
        guard backlog.count < Self.backlogMax else { return giveUp() }
        backlog.append(LateWrite(bytes: Array(bytes), offset: offset, isLast: isLast))
    }

    private func stage(_ bytes: UnsafeRawBufferPointer, to offset: Int, isLast: Bool) {
        guard let request = nextRequest() else { return }
        let slot = Int(request % depth) * Self.slotBytes
        slots.write(bytes, at: slot)
        let isInline = bytes.count <= end.inlineBytes
        if !isInline { counters.add(staged: 1) }
        add(
            request, slots.bytes(slot..<slot + bytes.count), key: connection.slotsKey, to: offset,
            flags: (isInline ? LOCKSTEP_VERBS_INLINE.rawValue : 0)
                | (isLast ? LOCKSTEP_VERBS_SIGNALLED.rawValue : 0)
        )
    }

    /// Adds a write of bytes in registered memory that do not change before it is done.
    func add(_ bytes: UnsafeMutableRawBufferPointer, key: UInt32, to offset: Int) {
        guard let request = nextRequest() else { return }
        add(request, bytes, key: key, to: offset, flags: 0)
    }

    private func add(
        _ request: UInt64, _ bytes: UnsafeMutableRawBufferPointer, key: UInt32, to offset: Int, flags: UInt32
    ) {
        var write = lockstep_verbs_write()
        write.request = request
        write.source = UInt64(UInt(bitPattern: bytes.baseAddress))
        write.length = UInt32(bytes.count)
        write.source_key = key
        write.destination = target.address + UInt64(offset)
        write.destination_key = target.key
        write.flags = flags
        if (request + 1) % (depth / 4) == 0 { write.flags |= LOCKSTEP_VERBS_SIGNALLED.rawValue }
        writes.append(write)
    }

    /// Makes room for one more request; nil if nothing gets through any more.
    private func nextRequest() -> UInt64? {
        if writes.count == Int(LOCKSTEP_VERBS_WRITES_MAX) { ringDoorbell() }
        if isFull {
            ringDoorbell()
            while isFull, !isBroken { look() }
        }
        guard !isBroken else { return nil }
        defer { added += 1 }
        return added
    }

    /// Posts the added requests, and as much of the backlog as has room.
    ///
    /// - Parameter isWaking: True if the last write wakes the peer.
    func post(waking isWaking: Bool = false) {
        guard hasBacklog else { return ringDoorbell(waking: isWaking) }
        if isWaking { backlog[backlog.count - 1].isWaking = true }
        look()
        let next = Array(backlog.prefix(Int(depth - (added - done))))
        backlog.removeFirst(next.count)
        for write in next {
            write.bytes.withUnsafeBytes { stage($0, to: write.offset, isLast: write.isLast) }
            if write.isWaking { ringDoorbell(waking: true) }
        }
        ringDoorbell()
    }

    /// Hands the added requests to the device.
    private func ringDoorbell(waking isWaking: Bool = false) {
        guard !writes.isEmpty else { return }
        defer { writes.removeAll(keepingCapacity: true) }
        guard !isBroken else { return }
        if isWaking { writes[writes.count - 1].flags |= LOCKSTEP_VERBS_WAKING.rawValue }
        counters.add(requests: writes.count, doorbells: 1, wakes: isWaking ? 1 : 0)
        guard lockstep_verbs_post(end.queuePair.pointer, writes, UInt32(writes.count)) == 0 else { return giveUp() }
    }

    /// Takes the available completions.
    func look() {
        let count = lockstep_verbs_poll(end.completions.pointer, &completed, Int32(completed.count))
        if count < 0 { return giveUp() }
        for completion in completed.prefix(Int(count)) {
            if completion.status != 0 { giveUp() }
            done = completion.request + 1
            counters.add(completions: 1)
        }
    }

    /// Waits until the added writes have arrived, but not for long: a healthy network takes microseconds.
    func drain() {
        post()
        let deadline = lockstep_monotonic_ns() + Self.lastWordsMax
        while done < added || hasBacklog, !isBroken, lockstep_monotonic_ns() < deadline {
            look()
            post()
        }
    }

    /// Breaks both directions: a peer that hears nothing of this node cannot know when to wake it.
    private func giveUp() {
        isBroken = true
        backlog = []
        connection.fence()
    }
}
