/// An update that a client has begun.
package struct ClientUpdate: Sendable {
    /// The reply, whose value is a ``ClientAnswer``.
    package let reply: PendingReply
    let id: CallID?
    private let scope: ReferenceScope

    package init(reply: PendingReply, id: CallID?, scope: ReferenceScope) {
        self.scope = scope
        self.reply = reply
        self.id = id
    }

    /// Waits for the encoded result.
    package nonisolated(nonsending) func result() async throws -> [UInt8] {
        do {
            let outcome = try await reply.value(as: ClientAnswer.self).outcome
            return try scope.run { try outcome.value }
        } catch {
            throw error.naming(id)
        }
    }
}
