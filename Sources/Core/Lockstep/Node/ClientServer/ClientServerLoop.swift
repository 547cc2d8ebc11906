import Logging
import Synchronization

/// The thread of a ``ClientServer``.
package final class ClientServerLoop: SocketLoop {
    package enum Order: Sendable {
        /// The reply to a client's request.
        case reply(to: UInt64, ClientMessage)
        /// The group has confirmed the session of a request to watch it.
        case watch(ClientGuest.Job, for: UInt64)
        /// A change may be available for a client's session that watches a group.
        case news(SessionKey, for: UInt64, PendingReply)
        /// A request for the fill of the tables.
        case count(PendingReply)
        case view
        case dismissRevoked
        /// This node has lost or regained the majority of its view.
        case majority(Bool)
        /// Refuses new requests, and answers the reply once all earlier requests are answered.
        case drain(PendingReply)
        case stop(isOrderly: Bool)
    }

    package static let messagesPerTurn = 64
    /// The nanoseconds for which the thread stays awake after a request. A client's next request often follows within that time.
    private static let pollTime: Int64 = 100_000
    /// The size of the longest result that the thread of a replica sends itself.
    private static let directBytesMax = 4096
    /// The copies of a result that are allowed for, on its way from the replica to the socket.
    private static let copiesPerResult = 8

    package let sockets: SocketSet<ClientMessage, ClientGuest, Order>
    private let handler: ClientRequestHandler
    private let cluster: String
    private let key: SecretKey
    private let authority: ClientAuthority
    /// Nil until the node begins to leave.
    private var drained: PendingReply?
    private var hasMajority = true
    private lazy var lender = LoopLender(self)

    private var valueLimit: ValueLimit { handler.registry.parts.limit }

    package init(
        _ handler: ClientRequestHandler, cluster: String, _ key: SecretKey, _ authority: ClientAuthority,
        _ listeners: [any ControlListener],
        _ logger: Logger
    ) throws(RendezvousError) {
        self.handler = handler
        self.cluster = cluster
        self.key = key
        self.authority = authority
        sockets = try SocketSet(of: handler.node, in: cluster, listeners: listeners, logger: logger)
    }

    package func accept(_ incoming: IncomingSocket) {
        let local = ClientAddress(cluster: cluster, node: handler.node)
        let address = incoming.socket.isOnOneHost ? local.text : ClientAddress.remote(in: cluster)
        let guest = ClientGuest(incoming.socket, Handshake(as: .called, at: address, key: key, acceptsIssuedKeys: true))
        guest.connection.bytesMax = ClientLimit.messageBytesMax(valueLimit)
        guest.connection.waitingBytesMax = ClientLimit.waitingBytesMax(valueLimit)
        admit(guest, limit: ClientLimit.connectionsMax)
    }

    package func close(_ guest: ClientGuest) {
        guard sockets.remove(guest) else { return }
        guest.connection.close()
        guest.backup = nil
        for (_, way) in guest.ways.sorted(by: {
            ($0.key.group.name, $0.key.isPassing ? 1 : 0) < ($1.key.group.name, $1.key.isPassing ? 1 : 0)
        }) { way.finish() }
    }

    package func finishTurn() {
        if let drained, sockets.links.allSatisfy({ $0.unanswered == 0 }) { drained.succeed(()) }
    }

    // MARK: - Requests

    package func receive(_ message: ClientMessage, _: Descriptor?, from guest: ClientGuest) throws(ControlError) {
        guard checkCredentials(of: guest) else { return }
        switch message {
        case .hello(let cluster, let name) where !guest.isKnown:
            guard cluster == self.cluster, guest.connection.socket?.mayBe(guest.grant?.name ?? name) == true else {
                return reject(
                    guest, .cluster,
                    """
                    The client "\(name)" of "\(cluster)" is at a node of "\(self.cluster)", or its certificate has \
                    another name.
                    """
                )
            }
            guest.name = guest.grant?.name ?? name
            if let grant = guest.grant { authority.noteUse(grant.name) }
            send(members(), on: guest)
        case .request(let number, let request) where guest.isKnown:
            begin(request, as: number, of: guest)
        case .order(let order) where guest.isKnown && !guest.hasGivenOrder:
            begin(order, of: guest)
        case .backup(let request) where guest.isKnown && guest.unanswered == 0:
            begin(request, of: guest)
        case .ping where guest.isKnown:
            send(hasMajority ? .pong : members(), on: guest)
        case .unwatch(let session) where guest.isKnown:
            guest.watches.removeAll { $0.session == session }
        default:
            throw .outOfTurn
        }
    }

    /// Ends the connection, and returns false, if the client's key may be revoked.
    @discardableResult
    private func checkCredentials(of guest: ClientGuest) -> Bool {
        guard let grant = guest.grant else { return true }
        switch authority.isRevoked(grant.name) {
        case false?: return true
        case true?:
            reject(
                guest, .revoked,
                "The credentials of \"\(grant.name)\" are revoked. Ask an operator for credentials of another name.")
        case nil: reject(guest, .refused, "The node \"\(handler.node)\" is still joining. Try again.")
        }
        return false
    }

    /// Describes an operator for the log. Ends the connection, and returns nil, for a client.
    private func checkOperator(_ guest: ClientGuest) -> String? {
        let name = guest.name ?? ""
        guard guest.grant?.role != .client else {
            reject(
                guest, .cluster,
                "\"\(name)\" has the credentials of a client. Run this command with those of an operator.")
            return nil
        }
        return guest.grant == nil ? "\(name), with the cluster key" : "the operator \(name)"
    }

    private func begin(_ request: BackupRequest, of guest: ClientGuest) {
        guard let author = checkOperator(guest) else { return }
        guard drained == nil, let backup = guest.backup ?? authority.beginBackup(author) else {
            return send(.backupReply(.refusal("It leaves.")), on: guest)
        }
        guest.backup = backup
        guest.unanswered += 1
        backup(request) { [orders = sockets.orders, number = guest.connection.number] in
            orders.give(.reply(to: number, .backupReply($0)))
        }
    }

    private func begin(_ order: AdminCommand, of guest: ClientGuest) {
        guard let author = checkOperator(guest) else { return }
        guest.hasGivenOrder = true
        guest.unanswered += 1
        Task { [authority, orders = sockets.orders, number = guest.connection.number] in
            if let answer = await authority.answer(order, author) {
                orders.give(.reply(to: number, .orderAnswer(answer)))
            }
        }
    }

    private func members() -> ClientMessage {
        let view = handler.registry.view
        return .members(
            view: view.number, speaker: view.me.incarnation, hasMajority: hasMajority,
            valueLimitBytes: valueLimit.bytes, view.members.map { MeshNode($0) }
        )
    }

    private func begin(_ request: ClientRequest, as number: UInt64, of guest: ClientGuest) {
        if let grant = guest.grant, !grant.permits(request.group.name) {
            let error = LockstepError(
                .notPermitted,
                "The client \"\(grant.name)\" may call only \(grant.groups). Ask an operator for credentials that include \"\(request.group)\"."
            )
            return send(.refusal(number, because: error), on: guest)
        }
        guard drained == nil else { return send(.refusal(number, because: LockstepError.isLeaving), on: guest) }
        guard hasMajority || request.isLocal else {
            return send(.refusal(number, because: LockstepError.withoutMajority(handler.node)), on: guest)
        }
        guard guest.unanswered < ClientLimit.requestsMax else {
            let error = LockstepError(
                .notExecuted,
                """
                The client has \(ClientLimit.requestsMax) unanswered requests, which is the limit. Wait for an answer \
                first.
                """
            )
            return send(.refusal(number, because: error), on: guest)
        }
        if case .update = request, guest.connection.waitingBytes > ClientLimit.waitingBytesMax(valueLimit) {
            let reason =
                "\(guest.connection.waitingBytes) bytes of earlier results wait for this client. Ask for fewer large results at once."
            return send(
                .refusal(number, because: LockstepError(.notExecuted, "The update did not run: \(reason)")), on: guest)
        }
        if case .query = request, lacksMemory(forQueryOf: guest) {
            let reason =
                "The query did not run: the member has no memory for further large results. Ask for fewer of them at once."
            return send(.refusal(number, because: LockstepError(.notExecuted, reason)), on: guest)
        }
        if !request.isWaitingQuery {
            guest.unanswered += 1
        } else if guest.waitingQueries.count >= ClientLimit.waitingQueriesMax
            || !guest.waitingQueries.insert(number).inserted
        {
            let reason =
                "The client watches \(guest.waitingQueries.count) keys through this member, which is the limit. Watch fewer keys."
            return send(.refusal(number, because: LockstepError(.tooManyClients, reason)), on: guest)
        }
        do {
            // Looked up first, so that a client has queues only for groups that exist.
            let channel = try handler.registry.channel(to: request.group)
            redirect(guest, ifSpareOf: channel)
            let isLong = request.argumentBytes > ControlLimit.payloadBytesMax
            sockets.pollTime = Self.pollTime
            let isNext = guest.queuedJobs.count.load(ordering: .acquiring) == 0
            if isNext, !isLong, try handler.beginAtOnce(request, as: number, through: channel, replying(to: guest)) {
                return
            }
            guest.queuedJobs.count.add(1, ordering: .relaxed)
            let isPassing = !guest.longRequests.isEmpty && !isLong && request.orderedSession == nil
            if isLong { guest.longRequests.insert(number) }
            way(.init(group: request.group, isPassing: isPassing), of: guest).yield((number, request))
        } catch {
            reply(.refusal(number, because: error), to: guest)
        }
    }

    /// Returns true if the results that a client still awaits take its share of the memory that is left in the node's container.
    private func lacksMemory(forQueryOf guest: ClientGuest) -> Bool {
        let awaitedBytes = guest.unanswered * guest.usualResultBytes + guest.connection.waitingBytes
        guard awaitedBytes > ControlLimit.payloadBytesMax, let free = handler.registry.freeContainerBytes else {
            return false
        }
        return awaitedBytes > free / (Self.copiesPerResult * sockets.links.count)
    }

    /// Returns the function with which any thread answers a client. That thread sends a short answer itself if the loop rests.
    private func replying(to guest: ClientGuest) -> ClientRequestHandler.Reply {
        if let reply = guest.reply { return reply }
        let reply: ClientRequestHandler.Reply = { [lender, number = guest.connection.number] message in
            if lender.borrow({ $0.replyAlone(message, to: number) }) == true { return }
            lender.orders.give(.reply(to: number, message))
        }
        guest.reply = reply
        return reply
    }

    /// Sends the short answer to a client's only request. Returns false, and does nothing, for any other message.
    private func replyAlone(_ message: ClientMessage, to number: UInt64) -> Bool {
        guard case .answer(_, let answer) = message, answer.outcome.byteCount <= Self.directBytesMax, drained == nil,
            let guest = sockets[number], guest.unanswered <= 1, guest.connection.waitingBytes == 0
        else { return false }
        reply(message, to: guest)
        return true
    }

    /// Requests to one group begin in their order, and do not wait for requests to another.
    private func way(_ key: ClientGuest.Way, of guest: ClientGuest) -> AsyncStream<ClientGuest.Job>.Continuation {
        if let way = guest.ways[key] { return way }
        let (jobs, way) = AsyncStream.makeStream(of: ClientGuest.Job.self)
        let handler = handler
        let orders = sockets.orders
        let guestNumber = guest.connection.number
        Task { [queued = guest.queuedJobs] in
            for await job in jobs {
                defer { queued.count.subtract(1, ordering: .releasing) }
                await handler.begin(job.request, as: job.number) { message in
                    guard case (.watch, .answer) = (job.request, message) else {
                        orders.give(.reply(to: guestNumber, message))
                        return
                    }
                    orders.give(.watch(job, for: guestNumber))
                }
            }
        }
        guest.ways[key] = way
        return way
    }

    /// Names the replicas of a group if this member has none. That ends the client's watches of the group here, and it renews them elsewhere.
    private func redirect(_ guest: ClientGuest, ifSpareOf channel: CallChannel) {
        guard channel.queue.refusal?.code == .notReplica else { return }
        guest.watches.removeAll { $0.channel === channel }
        send(.replicas(channel.group, channel.queue.replicas.map(\.incarnation)), on: guest)
    }

    private func beginWatch(_ job: ClientGuest.Job, of guest: ClientGuest) {
        guard case .watch(let group, let session, let cursor) = job.request else { return }
        do {
            let channel = try handler.registry.channel(to: group)
            try watch(channel, for: session, after: cursor, guest)
            reply(.answer(job.number, ClientAnswer(version: cursor.version, outcome: .result([]))), to: guest)
            resumeSending(on: guest)
        } catch {
            reply(.refusal(job.number, because: error), to: guest)
        }
    }

    private func watch(
        _ channel: CallChannel, for session: SessionKey, after cursor: ChangeCursor, _ guest: ClientGuest
    ) throws(LockstepError) {
        if let refusal = channel.queue.refusal { throw refusal }
        guest.watches.removeAll { $0.session == session }
        guard guest.watches.count < ClientLimit.watchesMax else {
            throw LockstepError(
                .tooManyClients,
                """
                The client watches groups in \(ClientLimit.watchesMax) sessions, which is the limit. Share the groups' \
                handles.
                """
            )
        }
        guard let type = channel.actorType as? any ReplicatedActor.Type else {
            preconditionFailure("the group of an actor must know its type")
        }
        guest.watches.append(ClientWatch(channel, type, for: session, after: cursor))
    }

    // MARK: - Replies

    package func follow(_ order: Order) {
        switch order {
        case .reply(let number, let message): if let guest = sockets[number] { reply(message, to: guest) }
        case .watch(let job, let number): if let guest = sockets[number] { beginWatch(job, of: guest) }
        case .news(let session, let number, let reply):
            guard let guest = sockets[number] else { return }
            guest.watches.first { $0.session == session }?.note(reply)
            resumeSending(on: guest)
        case .count(let reply):
            let guests = sockets.links
            reply.succeed([
                ResourceUse(.clientConnections, guests.count, of: ClientLimit.connectionsMax),
                ResourceUse(.clientRequests, guests.map(\.unanswered).max() ?? 0, of: ClientLimit.requestsMax),
                ResourceUse(.clientWatches, guests.map(\.watches.count).max() ?? 0, of: ClientLimit.watchesMax),
                ResourceUse(
                    .clientUnsent, guests.map(\.connection.waitingBytes).max() ?? 0,
                    of: ClientLimit.waitingBytesMax(valueLimit)),
            ])
        case .view: tellMembers()
        case .dismissRevoked: for guest in sockets.links where guest.isKnown { checkCredentials(of: guest) }
        case .majority(let hasMajority):
            self.hasMajority = hasMajority
            tellMembers()
        case .drain(let reply): drained = reply
        case .stop(let isOrderly):
            for guest in sockets.links where isOrderly {
                _ = guest.connection.send(.reject(.refused, sentence: "The node \"\(handler.node)\" leaves."))
            }
            for guest in sockets.links { close(guest) }
            sockets.close()
        }
    }

    private func tellMembers() {
        let members = members()
        for guest in sockets.links where guest.isKnown { tell(members, to: guest) }
    }

    private func reply(_ message: ClientMessage, to guest: ClientGuest) {
        var hasWaited = false
        switch message {
        case .said(let number, let rank, let node, let outcome):
            // A request to all members stays open after one member's answer.
            return tell(.said(number, rank: rank, node, outcome.limited(to: valueLimit)), to: guest)
        case .answer(let number, let answer):
            guest.longRequests.remove(number)
            hasWaited = guest.waitingQueries.remove(number) != nil
            guest.usualResultBytes = max(answer.outcome.byteCount, guest.usualResultBytes * 7 / 8)
            // The result of an update cannot be asked for again, so it never closes the connection. Further updates are refused instead.
            if answer.version > 0 {
                guest.connection.waitingBytesMax =
                    guest.connection.waitingBytes + answer.outcome.byteCount + ClientLimit.waitingBytesMax(valueLimit)
            }
            tell(limited(answer, to: number, for: guest), to: guest)
        case .refusal(let number, _, _):
            guest.longRequests.remove(number)
            hasWaited = guest.waitingQueries.remove(number) != nil
            tell(message, to: guest)
        case .orderAnswer, .backupReply: tell(message, to: guest)
        default: preconditionFailure("a reply must answer a request")
        }
        if !hasWaited { guest.unanswered -= 1 }
    }

    /// Returns the message for an answer. A client asks again for a query's result that finds no room behind its other results.
    private func limited(_ answer: ClientAnswer, to number: UInt64, for guest: ClientGuest) -> ClientMessage {
        let outcome = answer.outcome.limited(to: valueLimit)
        let room = ClientLimit.shortBytesMax + valueLimit.bytes - guest.connection.waitingBytes
        guard answer.version == 0, outcome.byteCount > max(room, ControlLimit.payloadBytesMax) else {
            return .answer(number, ClientAnswer(version: answer.version, history: answer.history, outcome: outcome))
        }
        let reason =
            "The method has run, but \(guest.connection.waitingBytes) bytes of earlier results wait for this client. Ask for fewer large results at once."
        return .refusal(number, because: LockstepError(.noAnswer, reason))
    }

    /// Sends a message. If that empties the outbox, no event says that there is room for changes again.
    private func tell(_ message: ClientMessage, to guest: ClientGuest) {
        let wasWaiting = guest.connection.waitingBytes > 0
        send(message, on: guest)
        if wasWaiting { resumeSending(on: guest) }
    }

    /// Sends the changes of the groups that a client watches, as fast as the client reads them.
    package func resumeSending(on guest: ClientGuest) {
        for watch in guest.watches where !watch.isWaiting {
            do {
                let orders = sockets.orders
                let number = guest.connection.number
                while guest.connection.socket != nil, guest.connection.waitingBytes < ClientLimit.changesBytesMax,
                    let message = try watch.next(news: { [session = watch.session] in
                        orders.give(.news(session, for: number, $0))
                    })
                {
                    send(message, on: guest)
                }
                if watch.isWaiting { redirect(guest, ifSpareOf: watch.channel) }
            } catch {
                // The group has ended here: the client finds another member.
                close(guest)
            }
        }
    }
}
