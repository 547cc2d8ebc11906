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
        let (id, step, header) = (randomNumber(), payloadMax - MessagePart.overhead, message.withBytes(CallHeader.init))
        func part(at offset: Int) -> CallArguments {
            message.withBytes { bytes in
                MessagePart(id: id, of: bytes, offset..<min(offset + step, size))
                    .message(method: header?.method ?? 0, stamp: header?.kind.isUpdate == true ? header?.stamp ?? 0 : 0)
            }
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
            if offset > 0 { Task { try await send(MessagePart.withdrawal(of: id), for: .none) } }
            throw error
        }
    }
}
