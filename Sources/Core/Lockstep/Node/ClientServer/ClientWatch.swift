/// Forwards a group's published changes to a client that has a session with it.
final class ClientWatch {
    let channel: CallChannel
    private var feed: ChangeFeed { channel.queue.changes }
    private let type: any ReplicatedActor.Type
    let session: SessionKey
    /// The cursor up to which the client has the changes, perhaps from a member that was ahead of this one.
    private let known: ChangeCursor
    private var position: ChangeFeed.Position
    /// Answered when a change may be available; nil if one may be available already.
    private var news: PendingReply?
    /// True while there is no change to send.
    var isWaiting: Bool { news != nil }

    init(
        _ channel: CallChannel, _ type: any ReplicatedActor.Type, for session: SessionKey, after cursor: ChangeCursor
    ) {
        self.channel = channel
        self.type = type
        self.session = session
        known = cursor
        position = .after(cursor)
    }

    deinit {
        if let news { feed.endWait(news, of: session) }
    }

    /// Returns the next message for the client, or nil. After nil, `news` is called when a change may be available,
    /// with the reply to pass to ``note(_:)``.
    ///
    /// - Throws: ``LockstepError`` when there will be nothing more here.
    func next(news: @escaping @Sendable (PendingReply) -> Void) throws -> ClientMessage? {
        switch try feed.next(&position, after: known, for: session) {
        case .change(let change, let cursor):
            return .change(session, cursor: cursor, type.bytes(ofChange: change))
        case .lagged(let cursor):
            return .change(session, cursor: cursor, nil)
        case .wait(let reply):
            self.news = reply
            Task {
                // The reply fails only when this watch has ended, or another watch has replaced it.
                if (try? await reply.value(as: ChangeFeed.Position.self)) != nil { news(reply) }
            }
            return nil
        }
    }

    /// Records that a change may be available.
    func note(_ reply: PendingReply) {
        // The reply may belong to another watch of the session.
        // A reply that has failed belongs to a watch that has ended.
        guard news === reply, let position = try? reply.outcome(as: ChangeFeed.Position.self) else { return }
        self.position = position
        news = nil
    }
}

extension ReplicatedActor {
    /// Encodes a published change. Returns nil if it cannot be sent; it then counts as missed.
    fileprivate static func bytes(ofChange change: any Sendable) -> [UInt8]? {
        // The client's reader gets `lagged` in place of the change.
        guard let change = change as? Change, let bytes = try? WireWriter.bytes(of: change) else { return nil }
        return bytes.count <= ClientLimit.changeBytesMax ? bytes : nil
    }
}
