extension SendQueue {
    /// Sends a message that is too long for the ring, and returns the reply to its last part. Other messages take their turns
    /// between the parts.
    nonisolated(nonsending) func sendInParts(_ message: CallArguments, for caller: Caller, within budget: PartBudget)
        async throws -> PendingReply
    {
        let size = message.byteCount
        try message.withBytes(unavailableMethods.check)
        try await budget.take(size, by: caller.deadline)
        defer { budget.giveBack(size) }
        let id = randomNumber()
        let step = payloadMax - MessagePart.overhead
        let header = message.withBytes(CallHeader.init) ?? CallHeader(.call)
        func part(at offset: Int) -> CallArguments {
            message.withBytes { MessagePart(id: id, of: $0, offset..<min(offset + step, size)).message(of: header) }
        }
        var offset = 0
        do {
            while offset + step < size {
                try Task.checkCancellation()
                try await send(part(at: offset), for: .posting(deadline: caller.deadline))
                offset += step
            }
            return try await send(part(at: offset), for: caller)
        } catch {
            // If this cannot be sent, the node has lost its replica, and the others drop its parts anyway.
            if offset > 0 { Task { try await send(MessagePart.withdrawal(of: id, kind: header.kind), for: .none) } }
            throw error
        }
    }
}
