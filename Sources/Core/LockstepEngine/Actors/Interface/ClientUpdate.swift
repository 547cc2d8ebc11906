/// An update that a client has begun.
package struct ClientUpdate: Sendable {
    /// The reply, whose value is a ``ClientAnswer``.
    package let reply: PendingReply
    let id: CallID?

    package init(reply: PendingReply, id: CallID?) {
        self.reply = reply
        self.id = id
    }

    /// Waits for the encoded result.
    package nonisolated(nonsending) func result() async throws -> [UInt8] {
        do {
            return try await reply.value(as: ClientAnswer.self).outcome.value
        } catch {
            throw error.naming(id)
        }
    }
}
