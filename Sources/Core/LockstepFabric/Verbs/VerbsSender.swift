import CLockstep

/// Posts one channel's writes to one peer.
///
/// Writes are collected and posted as one linked list, so that the device is told once. Data that may change later is
/// copied to its request's slot when it is added. One request in many asks for a completion, which frees all before it.
///
/// When the queue is full, further writes go to a backlog. No thread waits for room: an adapter may take seconds to give a
/// dead peer up, and the thread must serve the other peers and the view change meanwhile.
final class VerbsSender {
    static let slotBytes = 256
    /// The time allowed for the last writes, in nanoseconds.
    private static let lastWordsMax: Int64 = 5_000_000

    private struct LateWrite {
        enum Source {
            case copy([UInt8], isLast: Bool)
            case registered(UnsafeMutableRawBufferPointer, key: UInt32)
        }

        let source: Source
        let offset: Int
        var isWaking = false
    }

    private let connection: VerbsConnection
    private let end: VerbsConnection.End
    private let slots: Region
    private let target: VerbsTarget
    private let depth: UInt64
    private let backlogMax: Int
    private let counters: VerbsCounters
    private var writes: [lockstep_verbs_write] = []
    /// The writes for which the queue had no room, oldest first.
    private var backlog: ArraySlice<LateWrite> = []
    private var completed = [lockstep_verbs_completion](repeating: lockstep_verbs_completion(), count: 16)
    /// The number of requests that were added.
    private var added: UInt64 = 0
    /// The number of requests that have completed.
    private var done: UInt64 = 0
    /// True if the device has given up on the peer or refuses requests: no more data is sent or received.
    private(set) var isBroken = false

    init(_ connection: VerbsConnection, to target: VerbsTarget, _ settings: VerbsSettings, counters: VerbsCounters) {
        self.connection = connection
        end = connection.sender
        slots = connection.slots.region
        self.target = target
        depth = UInt64(settings.queueDepth)
        backlogMax = settings.backlogMax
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
        if makeRoom() {
            stage(bytes, to: offset, isLast: isLast)
        } else {
            postpone(.copy(Array(bytes), isLast: isLast), to: offset)
        }
    }

    /// Returns true if the queue has room for a write, and no earlier write waits in the backlog.
    private func makeRoom() -> Bool {
        guard isFull || hasBacklog else { return true }
        postBacklog()
        return !isFull && !hasBacklog
    }

    private func postpone(_ source: LateWrite.Source, to offset: Int) {
        guard !isBroken else { return }
        guard backlog.count < backlogMax else { return giveUp() }
        backlog.append(LateWrite(source: source, offset: offset))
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
        if makeRoom() {
            refer(to: bytes, key: key, at: offset)
        } else {
            postpone(.registered(bytes, key: key), to: offset)
        }
    }

    private func refer(to bytes: UnsafeMutableRawBufferPointer, key: UInt32, at offset: Int) {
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

    /// Returns the number of the next request, for which the queue must have room; nil if nothing gets through any more.
    private func nextRequest() -> UInt64? {
        if writes.count == Int(LOCKSTEP_VERBS_WRITES_MAX) { ringDoorbell() }
        guard !isBroken else { return nil }
        defer { added += 1 }
        return added
    }

    /// Posts the added requests, and as much of the backlog as has room.
    ///
    /// - Parameter isWaking: True if the last write wakes the peer.
    func post(waking isWaking: Bool = false) {
        guard hasBacklog else { return ringDoorbell(waking: isWaking) }
        if isWaking { backlog[backlog.endIndex - 1].isWaking = true }
        postBacklog()
    }

    private func postBacklog() {
        look()
        while !isFull, let write = backlog.popFirst() {
            // A slice keeps the storage of the writes that were removed from it.
            if backlog.startIndex > backlog.count { backlog = ArraySlice(Array(backlog)) }
            switch write.source {
            case .copy(let bytes, let isLast): bytes.withUnsafeBytes { stage($0, to: write.offset, isLast: isLast) }
            case .registered(let bytes, let key): refer(to: bytes, key: key, at: write.offset)
            }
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
        guard !isBroken else { return }
        isBroken = true
        backlog = []
        connection.fence()
    }
}
