import LockstepProtocol
import Synchronization

// A large update is spread first, and ordered afterwards.
extension SendQueue {
    /// The most bytes that are spread at once. A longer update is spread in parts of this size.
    var spreadBytesMax: Int { if clock != nil, let bulk { bulk.layout.entryBytes } else { .max } }

    /// Sends a large update, and returns the reply to it; nil if it has to travel in parts.
    nonisolated(nonsending) func sendInBulk(_ message: CallArguments, for caller: Caller) async throws -> PendingReply?
    {
        guard let bulk, message.byteCount <= spreadBytesMax, let header = message.withBytes(CallHeader.init),
            header.kind.isUpdate
        else { return nil }
        try message.withBytes(unavailableMethods.check)
        var staged: BulkStore.Staged?
        var views = Set<UInt64>()
        // Parts fail with the right error if the queue refuses calls, or has no ring until the deadline.
        while refusal == nil, now() < caller.deadline {
            if let (view, receivers) = state.withLock({ state in state.ring.map { ($0.view, state.bulkReceivers) } }) {
                // Each view begins the transfer again. Parts go on where they were, so they get through a series of views.
                views.insert(view)
                guard views.count <= 2, let receivers, let whole = staged ?? bulk.stage(message) else { return nil }
                if staged == nil { clock?.stamp(whole.bytesToWrite) }
                staged = whole
                let (reply, outcome) = try await bulk.spread(whole, to: receivers, in: view, by: caller.deadline) {
                    try await send($0.message(of: header), for: message, onlyIn: view, caller)
                }
                if outcome != .viewEnded { return reply }
            }
            try await sleep(for: .microseconds(250))
        }
        return nil
    }

    /// Sends the descriptor of a message. Returns nil if the view has ended.
    private nonisolated(nonsending) func send(
        _ descriptor: CallArguments, for message: CallArguments, onlyIn view: UInt64, _ caller: Caller
    ) async throws -> PendingReply? {
        let space =
            if let space = try claimNow(descriptor.byteCount, upTo: 1) { space } else {
                try await waitForSpace(descriptor.byteCount, upTo: 1, deadline: caller.deadline)
            }
        descriptor.withBytes { space.bytes(0).copyMemory(from: $0) }
        var reply: PendingReply?
        defer { if reply == nil { withdraw(space, from: 0) } }
        try message.withBytes(unavailableMethods.check)
        reply = space.view == view ? commitInItsView(space, for: caller) : nil
        return reply
    }

    /// Returns the update that a descriptor of the present view stands for; nil for any other message.
    func takeBulk(_ payload: UnsafeRawBufferPointer) throws(ProtocolError) -> SharedBytes? {
        try bulk?.take(describedBy: payload)
    }
}
