/// A member's call that has its place, and the queue that it went through.
@usableFromInline
struct SentCall: Sendable {
    @usableFromInline let reply: PendingReply
    let queue: SendQueue
}

/// The result of trying to send a member's call at once.
@usableFromInline
enum SendAttempt {
    case sent(SentCall)
    /// There was no room for it.
    case unsent(UnsentCall)
}

/// A member's call that is encoded and waits for its place.
@usableFromInline
final class UnsentCall: Sendable {
    private let sent: SentCall
    private let channel: CallChannel
    private let method: UInt32
    private let call: CallArguments

    init(_ sent: SentCall, on channel: CallChannel, _ method: UInt32, _ call: CallArguments) {
        (self.sent, self.channel, self.method, self.call) = (sent, channel, method, call)
    }

    /// Sends it as soon as there is room.
    @usableFromInline
    nonisolated(nonsending) func send() async throws -> SentCall {
        try await channel.send(method, call, sent.reply, deadline: sent.reply.deadline)
        return sent
    }
}
