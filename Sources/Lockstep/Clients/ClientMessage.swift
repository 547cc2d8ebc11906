/// One message between a client and a member of the cluster. `docs/clients.md` has the bytes.
enum ClientMessage: Hashable, Sendable {
    /// First in both directions.
    case handshake(HandshakeMessage)
    /// The client says who it is.
    case hello(cluster: String, name: String)
    /// The member does not serve the client, and ends the connection.
    case reject(sentence: String)
    /// The members of the cluster, and which of them sends this message; sent at the start and for each view.
    case members(view: UInt64, speaker: UInt64, [MeshNode])
    /// Something that the member is to do and to answer.
    case request(UInt64, ClientRequest)
    /// The outcome of a request.
    case answer(UInt64, ClientAnswer)
    /// The member has not done it, or cannot tell.
    case refusal(UInt64, code: String, sentence: String)
    /// One replica's answer to a call to all members. An empty answer follows the last one.
    case said(UInt64, rank: Int, MeshNode, ClientOutcome)
    /// A change that an update has published, for the session that watches its group; nil if changes of this or earlier
    /// versions are missing.
    case change(SessionKey, version: UInt64, [UInt8]?)
    /// Whether the other side is there.
    case ping
    case pong
    /// A part of a message that is too long to travel at once. The last one completes it.
    case part(isLast: Bool, [UInt8])

    /// The number that says on the wire which message it is.
    enum Kind: UInt8 {
        case handshake = 1
        case hello, reject, members, request, answer, refusal, change, lag, ping, pong, said, part
    }
}

/// Something that a member does for a client.
enum ClientRequest: Hashable, Sendable {
    /// Opens a session with a group, if the client's actor goes together with the group's: this is its schema, encoded.
    case open(GroupID, nonce: UInt64, timeout: Int64, schema: [UInt8])
    /// Runs an update, once. It is given up after so many nanoseconds; the arguments are encoded, and so is what travels
    /// with them for those who trace it (``CallBaggage``), if anything does.
    case update(GroupID, ClientCallID, patience: Int64, method: UInt32, baggage: [UInt8], arguments: [UInt8])
    /// Asks for something that changes nothing, as one member asks another (``MemberCallBytes``).
    case query(MemberCallBytes)
    /// Asks every replica for something that is no update.
    case all(MemberCallBytes)
    /// Says from now on what the group publishes behind a version that concerns the client, for as long as there is this
    /// connection.
    case watch(GroupID, SessionKey, after: UInt64)
    /// The client is still there.
    case keep(GroupID, SessionKey)
    /// It needs the session no more.
    case close(GroupID, SessionKey)
    /// Asks for the outcome of an update.
    case outcome(GroupID, of: CallID)

    enum Kind: UInt8 {
        case open = 1
        case update, query, watch, keep, close, all, outcome
    }

    var group: GroupID {
        switch self {
        case .open(let group, _, _, _), .update(let group, _, _, _, _, _), .watch(let group, _, _), .keep(let group, _),
            .close(let group, _), .outcome(let group, _):
            group
        case .query(let call), .all(let call): call.group
        }
    }
}
