import CLockstep

/// Posts the writes of one connection, and follows their completions.
///
/// Each write is posted alone, because only then does an mlx5 adapter get the request without reading it from memory. Waking writes, and one in
/// many other writes, ask for a completion, which frees the places of all earlier writes.
final class VerbsSendQueue {
    private static let deviceMend = "Look for an error of the adapter in the kernel's log."

    let connection: VerbsConnection
    private let memory: VerbsMemory
    private let depth: UInt64
    private let counters: VerbsCounters
    private var completions = [lockstep_verbs_completion](repeating: lockstep_verbs_completion(), count: 16)
    /// The number of writes that were posted.
    private(set) var posted: UInt64 = 0
    /// The number of writes that are known to have arrived.
    private(set) var completed: UInt64 = 0
    /// True if the device has given up on the peer or refuses requests: no more data is sent or received.
    private(set) var isBroken = false

    init(_ connection: VerbsConnection, of memory: VerbsMemory) {
        self.connection = connection
        self.memory = memory
        depth = UInt64(memory.port.settings.queueDepth)
        counters = memory.port.counters
    }

    /// True if no write can fail any more.
    var isIdle: Bool { isBroken || completed == posted }

    /// Returns true if a write can be posted. It never waits: an adapter may take seconds to give a dead peer up.
    func makeRoom() -> Bool {
        if posted - completed == depth { takeCompletions() }
        return !isBroken && posted - completed < depth
    }

    /// Posts a write of registered bytes, for which the queue must have room.
    ///
    /// - Parameter isWaking: True if the write uses up a receive request of the peer, which gets a completion for it.
    func post(_ bytes: UnsafeRawBufferPointer, key: UInt32, to target: RemoteAddress, waking isWaking: Bool) {
        assert(posted - completed < depth, "a write must have room in its queue")
        var write = connection.makeWrite(of: bytes, key: key, to: target)
        write.request = posted
        posted += 1
        if isWaking { write.flags |= LOCKSTEP_VERBS_WAKING.rawValue }
        if isWaking || posted % (depth / 4) == 0 { write.flags |= LOCKSTEP_VERBS_SIGNALLED.rawValue }
        counters.addWrite(ofBytes: bytes.count, waking: isWaking)
        let result = lockstep_verbs_post(connection.sender.queuePair.pointer, &write)
        guard result != 0 else { return }
        giveUp(because: FabricError.system("The device refuses writes", -result, mend: Self.deviceMend).description)
    }

    func takeCompletions() {
        let count = lockstep_verbs_poll(connection.sender.completions.pointer, &completions, Int32(completions.count))
        if count < 0 { return giveUp(because: "The device's completions cannot be read. \(Self.deviceMend)") }
        for completion in completions.prefix(Int(count)) {
            if completion.status != 0 { giveUp(because: "A write has failed: \(completion.reason).") }
            completed = max(completed, completion.request + 1)
            counters.addCompletion()
        }
    }

    /// Breaks both directions: a peer that hears nothing of this node cannot know when to wake it.
    func giveUp(because reason: String) {
        guard !isBroken else { return }
        // Writes also fail because this node has closed the connections.
        if memory.isOpen { memory.port.monitor.report(.brokenLink(reason: reason)) }
        isBroken = true
        connection.fence()
    }
}
