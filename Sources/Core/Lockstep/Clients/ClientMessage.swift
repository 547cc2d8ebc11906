/// One message between a client and a member of the cluster. `docs/internals/clients.md` has the bytes.
@Wire
package enum ClientMessage: Hashable, Sendable, Codable {
    /// The first message in both directions.
    case handshake(HandshakeMessage)
    /// The client identifies itself.
    case hello(cluster: String, name: String)
    /// The member does not serve the client, and ends the connection.
    case reject(RejectCode, sentence: String)
    /// The members of the cluster, and which of them sends this message; sent at the start, for each view, and when
    /// the sender loses or regains its majority. A member without a majority also answers a ping with this message.
    case members(view: UInt64, speaker: UInt64, hasMajority: Bool, valueLimitBytes: Int, [MeshNode])
    /// The incarnations of a group's replicas. A member without a replica sends this before it refuses a request.
    case replicas(GroupID, [UInt64])
    /// A request that the member executes and answers.
    case request(UInt64, ClientRequest)
    /// The outcome of a request.
    case answer(UInt64, ClientAnswer)
    /// The member has not run the request, or cannot tell whether it has.
    case refusal(UInt64, code: String, sentence: String)
    /// One replica's answer to a call to all members. An empty answer follows the last one.
    case said(UInt64, rank: Int, MeshNode, EncodedOutcome)
    /// A change that an update has published, for the session that watches its group; nil if changes up to the
    /// cursor are missing.
    case change(SessionKey, cursor: ChangeCursor, [UInt8]?)
    /// Ends the watch of a session that has ended.
    case unwatch(SessionKey)
    /// Asks whether the other side is there.
    case ping
    case pong
    /// An operator's order, of which a connection carries one.
    case order(AdminCommand)
    case orderAnswer(AdminCommand.Answer)
    /// A step of a backup. The next step waits for the reply.
    case backup(BackupRequest)
    case backupReply(BackupReply)
}

extension ClientMessage: ControlMessage {
    package static let bytesMax = ClientLimit.messageBytesMax(ValueLimit(bytes: ValueLimit.range.upperBound))
    package static let waitingBytesMax = ClientLimit.waitingBytesMax(ValueLimit(bytes: ValueLimit.range.upperBound))

    package var lane: UInt64 {
        switch self {
        case .request(let number, let request): request.orderedSession?.nonce ?? number
        case .answer(let number, _), .refusal(let number, _, _), .said(let number, _, _, _): number
        case .change(let session, _, _): session.nonce
        case .handshake, .hello, .reject, .members, .replicas, .unwatch, .ping, .pong, .order, .orderAnswer, .backup,
            .backupReply:
            0
        }
    }

    package var handshakeStep: HandshakeMessage? { if case .handshake(let step) = self { step } else { nil } }
    package var isRejection: Bool { if case .reject = self { true } else { false } }

    package var isValid: Bool {
        switch self {
        case .handshake(let step): step.isValid
        case .hello(let cluster, let name): cluster.fitsName && name.fitsName
        case .reject(_, let sentence): sentence.fitsSentence
        case .members(_, let speaker, _, let limit, let members):
            ValueLimit.range.contains(limit) && members.isValid && members.contains { $0.id == speaker }
        case .replicas(let group, let members): group.name.fitsName && members.count <= ControlLimit.membersMax
        case .request(_, let request): request.group.name.fitsName && request.isValid
        case .answer(_, let answer): answer.outcome.isValid
        case .refusal(_, let code, let sentence): code.fitsName && sentence.fitsSentence
        case .said(_, let rank, let node, let outcome):
            (0..<ControlLimit.membersMax).contains(rank) && node.isValid && outcome.isValid
        case .order(let order): order.mayBeRemote
        case .backup(let request): request.isValid
        case .change, .unwatch, .ping, .pong, .orderAnswer, .backupReply: true
        }
    }
}

/// A client's request to a member.
@Wire
package enum ClientRequest: Hashable, Sendable, Codable {
    /// Opens a session with a group, if the client's actor is compatible with the group's. `schema` is the client's,
    /// encoded. The actor sees `identity`, if there is one, in place of the session's key.
    case open(GroupID, nonce: UInt64, timeout: Int64, schema: [UInt8], identity: SessionKey? = nil)
    /// Runs an update, once. `patience` is its timeout in nanoseconds; the label is part of the message. The arguments are
    /// encoded, and so is the tracing context (``CallBaggage``), if any.
    case update(GroupID, ClientCallID, patience: Int64, method: UInt32, baggage: [UInt8], arguments: [UInt8])
    /// Runs a query, as one member asks another (``MemberCallBytes``).
    case query(MemberCallBytes)
    /// Runs a method that is not an update on every replica.
    case all(MemberCallBytes)
    /// Subscribes to the changes after a cursor that concern the client, for the life of this connection, if the
    /// session still exists.
    case watch(GroupID, SessionKey, after: ChangeCursor)
    /// The client is still there.
    case keep(GroupID, SessionKey)
    /// Ends the session.
    case close(GroupID, SessionKey)
    /// Asks for the outcome of an update.
    case outcome(GroupID, of: CallID)
    /// Asks for the schema of a group's actor, without a session.
    case schema(GroupID)

    fileprivate var isValid: Bool {
        switch self {
        case .update(_, let id, let patience, _, let baggage, _):
            id.isPossible && patience >= 0 && baggage.count <= ClientLimit.baggageBytesMax
        case .query(let call): call.isValid
        case .all(let call): call.isValid && call.mode == nil && call.point == nil
        case .outcome(_, let call):
            if case .member(let message) = call.origin { UInt16(exactly: message.rank) != nil } else { true }
        case .schema, .open, .watch, .keep, .close: true
        }
    }

    /// True if a member answers the request from its own replica, whatever the other members do.
    package var isLocal: Bool { if case .query(let call) = self { call.way == .local } else { false } }

    /// True for a query that the replica may keep until it has news.
    var isWaitingQuery: Bool { if case .query(let call) = self { call.mode?.mayWait == true } else { false } }

    /// The session in whose order the request runs; nil if it may pass other requests.
    var orderedSession: SessionKey? {
        switch self {
        case .update(_, let id, _, _, _, _): id.session
        case .close(_, let session): session
        case .schema, .open, .query, .all, .watch, .keep, .outcome: nil
        }
    }

    /// The size of the encoded arguments.
    var argumentBytes: Int {
        switch self {
        case .update(_, _, _, _, _, let arguments): arguments.count
        case .query(let call), .all(let call): call.payload.count
        case .schema, .open, .watch, .keep, .close, .outcome: 0
        }
    }

    var group: GroupID {
        switch self {
        case .open(let group, _, _, _, _), .update(let group, _, _, _, _, _), .watch(let group, _, _),
            .keep(let group, _),
            .close(let group, _), .outcome(let group, _), .schema(let group):
            group
        case .query(let call), .all(let call): call.group
        }
    }
}
