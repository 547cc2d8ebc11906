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
        let header = message.withBytes(CallHeader.init) ?? CallHeader(.call)
        // The parts of a durable update are spread, until one of them has to take the ring.
        var isSpreading = header.kind.isUpdate && size > spreadBytesMax
        var offset = 0
        do {
            while true {
                let end = min(size, offset + (isSpreading ? spreadBytesMax : partBytes) - MessagePart.overhead)
                let part = message.withBytes { MessagePart(id: id, of: $0).piece(offset..<end).message(of: header) }
                let waiting = end == size ? caller : .posting(deadline: caller.deadline)
                if end < size { try Task.checkCancellation() }
                let sent =
                    try await part.byteCount > payloadMax ? sendInBulk(part, for: waiting) : send(part, for: waiting)
                guard let reply = sent else {
                    isSpreading = false
                    continue
                }
                guard end < size else { return reply }
                offset = end
            }
        } catch {
            // If this cannot be sent, the node has lost its replica, and the others drop its parts anyway.
            if offset > 0 { Task { try await send(MessagePart.withdrawal(of: id, kind: header.kind), for: .none) } }
            throw error
        }
    }
}
