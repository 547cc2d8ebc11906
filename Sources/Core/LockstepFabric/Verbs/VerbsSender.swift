import CLockstep

/// Posts one channel's writes to one peer.
///
/// Writes are collected and posted as one linked list, so that the device is told once. Data that may change later is
/// copied to its request's slot when it is added. One request in many asks for a completion, which frees all before it.
///
/// When the queue is full, or the peer has yet to pin an extent, further writes go to a backlog. No thread waits for them: an adapter may take seconds to give a
/// dead peer up, and the thread must serve the other peers and the view change meanwhile.
final class VerbsSender {
    static let slotBytes = 256
    /// The time allowed for the last writes, in nanoseconds.
    static let lastWordsMax: Int64 = 5_000_000

    private static let deviceMend = "Look for an error of the adapter in the kernel's log."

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
    private let words: VerbsWords
    private let memory: VerbsMemory
    /// The keys of the extents that the peer has pinned.
    private var keys = ExtentKeys()
    /// The extent for which this node has last asked.
    private var requested: Int?
    /// The answer to the peer's request, until the queue has room for it.
    private var dueGrant: UInt64?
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

    init(_ connection: VerbsConnection, to target: VerbsTarget, _ words: VerbsWords, of memory: VerbsMemory) {
        let settings = memory.port.settings
        self.words = words
        self.memory = memory
        self.connection = connection
        end = connection.sender
        slots = connection.slots.region
        self.target = target
        depth = UInt64(settings.queueDepth)
        backlogMax = settings.backlogMax
        counters = memory.port.counters
        keys[0] = target.firstExtentKey
        writes.reserveCapacity(Int(LOCKSTEP_VERBS_WRITES_MAX))
    }

    /// True if writes wait for a later ``post(waking:)``.
    var hasBacklog: Bool { !backlog.isEmpty || dueGrant != nil }

    /// True if no write can fail any more. Only a write that was added with `isLast` is known to have arrived.
    var isIdle: Bool { isBroken || done == added && !hasBacklog }

    private var isFull: Bool { added - done == depth }

    /// Adds a write of bytes that may change afterwards. They must fit a slot.
    ///
    /// - Parameter isLast: True for a write whose completion ``drain()`` waits for.
    func add(copyOf bytes: UnsafeRawBufferPointer, to offset: Int, isLast: Bool = false) {
        if makeRoom(), let key = key(at: offset) {
            stage(bytes, to: offset, key: key, isLast: isLast)
        } else {
            postpone(.copy(Array(bytes), isLast: isLast), to: offset)
        }
    }

    /// Returns the key with which an offset is written; nil if the peer has not pinned its extent.
    private func key(at offset: Int) -> UInt32? {
        offset < memory.port.own.region.size ? keys[Extent.index(at: offset)] : target.key
    }

    /// Answers the peer's request for an extent. The answer passes the backlog, which may itself wait for an answer of the peer.
    func grant(_ request: UInt64, key: UInt32) {
        if !isBroken { dueGrant = request << 32 | UInt64(key) }
    }

    /// Takes the key of an extent if the peer has sent it, and otherwise asks for it once. The queue must have room.
    private func fetchKey(ofExtent extent: Int) -> UInt32? {
        let request = UInt64(extent + 1)
        let grant = memory.memory.peerRegion.loadAcquiring(words.grant)
        if grant >> 32 == request {
            keys[extent] = UInt32(truncatingIfNeeded: grant)
        } else if requested != extent {
            requested = extent
            stage(word: request, to: words.request)
            // The promise to wake the peer may still be in the backlog.
            ringDoorbell(waking: true)
        }
        return keys[extent]
    }

    private func stage(word: UInt64, to offset: Int) {
        withUnsafeBytes(of: word) { stage($0, to: offset, key: target.key, isLast: false) }
    }

    /// Returns true if the queue has room for a write, and no earlier write waits in the backlog.
    private func makeRoom() -> Bool {
        guard isFull || hasBacklog else { return true }
        postBacklog()
        return !isFull && !hasBacklog
    }

    private func postpone(_ source: LateWrite.Source, to offset: Int) {
        guard !isBroken else { return }
        guard backlog.count < backlogMax else { return giveUp(because: "The peer has not taken \(backlogMax) writes.") }
        backlog.append(LateWrite(source: source, offset: offset))
    }

    private func stage(_ bytes: UnsafeRawBufferPointer, to offset: Int, key: UInt32, isLast: Bool) {
        guard let request = nextRequest() else { return }
        let slot = Int(request % depth) * Self.slotBytes
        slots.write(bytes, at: slot)
        let isInline = bytes.count <= end.inlineBytes
        if !isInline { counters.add(staged: 1) }
        add(
            request, slots.bytes(slot..<slot + bytes.count), key: connection.slotsKey, to: offset, key: key,
            flags: (isInline ? LOCKSTEP_VERBS_INLINE.rawValue : 0)
                | (isLast ? LOCKSTEP_VERBS_SIGNALLED.rawValue : 0)
        )
    }

    /// Adds a write of bytes in registered memory that do not change before it is done.
    func add(_ bytes: UnsafeMutableRawBufferPointer, key: UInt32, to offset: Int) {
        if makeRoom(), let targetKey = self.key(at: offset) {
            refer(to: bytes, key: key, at: offset, key: targetKey)
        } else {
            postpone(.registered(bytes, key: key), to: offset)
        }
    }

    private func refer(to bytes: UnsafeMutableRawBufferPointer, key: UInt32, at offset: Int, key targetKey: UInt32) {
        guard let request = nextRequest() else { return }
        add(request, bytes, key: key, to: offset, key: targetKey, flags: 0)
    }

    private func add(
        _ request: UInt64, _ bytes: UnsafeMutableRawBufferPointer, key: UInt32, to offset: Int, key targetKey: UInt32,
        flags: UInt32
    ) {
        var write = lockstep_verbs_write()
        write.request = request
        write.source = UInt64(UInt(bitPattern: bytes.baseAddress))
        write.length = UInt32(bytes.count)
        write.source_key = key
        write.destination = target.address + UInt64(offset)
        write.destination_key = targetKey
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
        if backlog.isEmpty {
            ringDoorbell(waking: isWaking)
        } else if isWaking {
            backlog[backlog.endIndex - 1].isWaking = true
        }
        if hasBacklog { postBacklog() }
    }

    private func postBacklog() {
        look()
        if !isFull, let grant = dueGrant.take() { stage(word: grant, to: words.grant) }
        while !isFull, let write = backlog.first,
            let key = key(at: write.offset) ?? fetchKey(ofExtent: Extent.index(at: write.offset))
        {
            backlog.removeFirst()
            // A slice keeps the storage of the writes that were removed from it.
            if backlog.startIndex > backlog.count { backlog = ArraySlice(Array(backlog)) }
            switch write.source {
            case .copy(let bytes, let isLast):
                bytes.withUnsafeBytes { stage($0, to: write.offset, key: key, isLast: isLast) }
            case .registered(let bytes, let ownKey): refer(to: bytes, key: ownKey, at: write.offset, key: key)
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
        let result = lockstep_verbs_post(end.queuePair.pointer, writes, UInt32(writes.count))
        guard result != 0 else { return }
        giveUp(because: FabricError.system("The device refuses writes", -result, mend: Self.deviceMend).description)
    }

    /// Takes the available completions.
    func look() {
        let count = lockstep_verbs_poll(end.completions.pointer, &completed, Int32(completed.count))
        if count < 0 { return giveUp(because: "The device's completions cannot be read. \(Self.deviceMend)") }
        for completion in completed.prefix(Int(count)) {
            if completion.status != 0 { giveUp(because: "A write has failed: \(completion.reason).") }
            done = completion.request + 1
            counters.add(completions: 1)
        }
    }

    /// Waits until the added writes have arrived, but not for long: a healthy network takes microseconds.
    func drain() {
        post()
        let deadline = lockstep_monotonic_ns() + Self.lastWordsMax
        while !isIdle, lockstep_monotonic_ns() < deadline {
            look()
            post()
        }
    }

    /// Breaks both directions: a peer that hears nothing of this node cannot know when to wake it.
    func giveUp(because reason: String) {
        guard !isBroken else { return }
        // Writes also fail because this node has closed the connections.
        if memory.isOpen { memory.port.monitor.report(.brokenLink(reason: reason)) }
        isBroken = true
        backlog = []
        dueGrant = nil
        connection.fence()
    }
}
