import CLockstep
import Glibc
import Logging

/// The thread of a ``ClientServer``: a loop that sleeps until a message or an order arrives. Handling one takes no
/// longer with many clients than with few.
final class ClientServerLoop {
    private let handler: ClientRequestHandler
    private let cluster: String
    private let key: SecretKey
    /// The keys behind the first in `ready` are theirs, and those behind them the guests'.
    private var listeners: [ClientListener]
    private let orders: ClientServerOrders
    private let ready: ReadySet
    private var guests: [UInt64: ClientGuest] = [:]
    private var guestsEver: UInt64
    /// No client's connection expires before this time.
    private var nextExpiry = Int64.max
    private var hasEnded = false
    private var rejections: RejectionLog

    init(
        _ handler: ClientRequestHandler, cluster: String, _ key: SecretKey, _ listeners: [ClientListener],
        _ orders: ClientServerOrders,
        _ ready: ReadySet, _ logger: Logger
    ) {
        self.handler = handler
        self.cluster = cluster
        self.key = key
        self.listeners = listeners
        self.orders = orders
        self.ready = ready
        guestsEver = UInt64(listeners.count)
        rejections = RejectionLog(logger)
    }

    func run() { while turn() {} }

    /// Sleeps until there is something to do, and does it; false once the server has been stopped.
    func turn() -> Bool {
        _ = ready.watch(.init(pollfd(reading: orders.wake.reader)), as: 0)
        // A door that rests is not looked at.
        for index in listeners.indices {
            _ = ready.watch(.init(listeners[index].listener.polled), as: UInt64(index + 1))
        }
        for key in ready.wait(until: nextDeadline) { look(at: key) }
        expire()
        guard hasEnded else { return true }
        present.forEach { $0.close() }
        orders.wake.close()
        return false
    }

    /// The clients in the order in which they came: whatever many of them are told happens in one order, so that a simulation repeats.
    private var present: [ClientGuest] { guests.values.sorted { $0.number < $1.number } }

    private func look(at key: UInt64) {
        if key == 0 {
            for order in orders.take() where !hasEnded { follow(order) }
            return
        }
        if key <= listeners.count { return admit(at: Int(key) - 1) }
        guard let guest = guests[key] else { return }
        guard guest.connection.flush() else { return close(guest) }
        receive(from: guest)
        tell(guest)
        watch(guest)
    }

    /// Waits for what the guest's connection waits for.
    private func watch(_ guest: ClientGuest) {
        guard guests[guest.number] != nil else { return }
        if !ready.watch(.init(guest.connection.polled), as: guest.number) { close(guest) }
    }

    // MARK: - Coming and going

    private func admit(at index: Int) {
        let address = listeners[index].address
        for socket in listeners[index].listener.acceptAll() {
            guard let peer = try? socket.peer(), peer.user == getuid() else { continue }
            guestsEver += 1
            let connection = ClientConnection(
                socket, as: .called, at: ClientConnection.place(of: address, in: cluster), key: key)
            let guest = ClientGuest(
                guestsEver, connection, silentUntil: lockstep_monotonic_ns() + ControlLimit.silenceNanoseconds)
            guests[guestsEver] = guest
            nextExpiry = min(nextExpiry, guest.deadline)
            watch(guest)
            makeRoom()
        }
    }

    /// Closes a connection if there are too many, preferring one whose client has not introduced itself.
    private func makeRoom() {
        guard guests.count > ClientLimit.connectionsMax else { return }
        let strangers = guests.values.filter { !$0.isKnown }
        guard
            let first = (strangers.isEmpty ? Array(guests.values) : strangers).min(by: {
                $0.silentUntil < $1.silentUntil
            })
        else { return }
        reject(first, "The node \"\(handler.node)\" has \(ClientLimit.connectionsMax) clients. Call another.")
    }

    private func reject(_ guest: ClientGuest, _ sentence: String) {
        rejections.note(because: sentence)
        _ = guest.connection.send(.reject(sentence: sentence))
        close(guest)
    }

    private func close(_ guest: ClientGuest) {
        _ = ready.watch(nil, as: guest.number)
        guest.close()
        guests[guest.number] = nil
    }

    private func expire() {
        let now = lockstep_monotonic_ns()
        for index in listeners.indices { listeners[index].listener.rested(by: now) }
        guard nextExpiry <= now else { return }
        for guest in present where guest.deadline <= now { close(guest) }
        nextExpiry = guests.values.map(\.deadline).min() ?? .max
    }

    /// When there is something to do if nothing comes.
    var nextDeadline: Int64? {
        let next = listeners.compactMap(\.listener.restsUntil).reduce(nextExpiry, min)
        return next == .max ? nil : next
    }

    // MARK: - Hearing

    private func receive(from guest: ClientGuest) {
        // A bounded number, so that no client keeps the others waiting.
        let messagesMax = 64
        for _ in 0..<messagesMax where guests[guest.number] != nil {
            switch guest.connection.receive() {
            case .nothing: return
            case .message(let message): understand(message, of: guest)
            case .end(nil): return close(guest)
            case .end(.otherKey?):
                return reject(guest, "The client has another key than the cluster \"\(cluster)\".")
            case .end(.otherVersion(let theirs)?):
                return reject(
                    guest,
                    """
                    The node "\(handler.node)" speaks version \(ControlLimit.wireVersion), and the client version \(theirs): run \
                    one release of Lockstep.
                    """)
            case .end(.malformed(let flaw)?):
                return reject(guest, "The node \"\(handler.node)\" cannot read a message of the client: \(flaw).")
            }
        }
    }

    private func understand(_ message: ClientMessage, of guest: ClientGuest) {
        switch message {
        case .hello(let cluster, let name) where !guest.isKnown:
            guard cluster == self.cluster, guest.connection.socket?.mayBe(name) == true else {
                return reject(
                    guest,
                    "The client \"\(name)\" of \"\(cluster)\" is at a node of \"\(self.cluster)\", or not who it says.")
            }
            guest.isKnown = true
            say(members(), to: guest)
        case .request(let number, let request) where guest.isKnown:
            begin(request, as: number, of: guest)
        case .ping where guest.isKnown:
            say(.pong, to: guest)
        default:
            reject(
                guest,
                "The node \"\(handler.node)\" cannot read a message of the client: it does not come at this time.")
        }
    }

    private func members() -> ClientMessage {
        let view = handler.registry.view
        return .members(
            view: view.number, speaker: view.me.incarnation, view.members.map { MeshNode($0) })
    }

    private func begin(_ request: ClientRequest, as number: UInt64, of guest: ClientGuest) {
        guard guest.unanswered < ClientLimit.requestsMax else {
            let error = LockstepError(.notExecuted, "The client has \(ClientLimit.requestsMax) unanswered requests.")
            return say(.refusal(number, because: error), to: guest)
        }
        guest.unanswered += 1
        do {
            // Looked up first, so that no client has more queues than there are groups.
            let channel = try handler.registry.channel(to: request.group)
            if case .watch(_, let session, let version) = request {
                try watch(channel, for: session, after: version, guest)
                reply(.answer(number, ClientAnswer(version: version, outcome: .result([]))), to: guest)
            } else {
                if case .close(_, let session) = request { guest.watches.removeAll { $0.session == session } }
                way(to: request.group, of: guest).yield((number, request))
            }
        } catch {
            reply(.refusal(number, because: error), to: guest)
        }
    }

    /// Requests to one group begin in their order, and do not wait for those to another.
    private func way(to group: GroupID, of guest: ClientGuest) -> AsyncStream<ClientGuest.Job>.Continuation {
        if let way = guest.ways[group] { return way }
        let (jobs, way) = AsyncStream.makeStream(of: ClientGuest.Job.self)
        let (handler, orders, guestNumber) = (handler, orders, guest.number)
        Task {
            for await job in jobs {
                await handler.begin(job.request, as: job.number) { orders.give(.reply(to: guestNumber, $0)) }
            }
        }
        guest.ways[group] = way
        return way
    }

    private func watch(
        _ channel: CallChannel, for session: SessionKey, after version: UInt64, _ guest: ClientGuest
    ) throws(LockstepError) {
        if let refusal = channel.queue.refusal { throw refusal }
        guest.watches.removeAll { $0.session == session }
        guard guest.watches.count < ClientLimit.watchesMax else {
            throw LockstepError(.tooManyClients, "The client watches groups by \(ClientLimit.watchesMax) sessions.")
        }
        guard let type = channel.actorType as? any ReplicatedActor.Type else {
            preconditionFailure("the group of an actor must know its type")
        }
        guest.watches.append(ClientWatch(channel.queue.changes, type, for: session, after: version))
    }

    // MARK: - Speaking

    private func follow(_ order: ClientServerOrders.Order) {
        switch order {
        case .reply(let number, let message): if let guest = guests[number] { reply(message, to: guest) }
        case .news(let session, let number, let reply):
            guard let guest = guests[number] else { return }
            guest.watches.first { $0.session == session }?.note(reply)
            tell(guest)
        case .view:
            let members = members()
            for guest in present where guest.isKnown { say(members, to: guest) }
        case .stop(let isOrderly):
            hasEnded = true
            guard isOrderly else { return }
            for guest in present {
                _ = guest.connection.send(.reject(sentence: "The node \"\(handler.node)\" leaves."))
            }
        }
    }

    private func reply(_ message: ClientMessage, to guest: ClientGuest) {
        // Behind what one of all members has said, more comes.
        if case .said = message {} else { guest.unanswered -= 1 }
        say(message, to: guest)
    }

    /// Sends a message, or closes the connection if the client has left too much unread.
    private func say(_ message: ClientMessage, to guest: ClientGuest) {
        guard guest.connection.send(message) else { return close(guest) }
        watch(guest)
    }

    /// Tells what the groups have published that the client watches, as far as it reads.
    private func tell(_ guest: ClientGuest) {
        for watch in guest.watches where !watch.isWaiting {
            do {
                let (orders, number) = (orders, guest.number)
                while guests[number] != nil, guest.connection.waitingBytes < ClientLimit.changesBytesMax,
                    let message = try watch.next(news: { [session = watch.session] in
                        orders.give(.news(session, for: number, $0))
                    })
                {
                    say(message, to: guest)
                }
            } catch {
                // The group has ended here: the client finds another member.
                close(guest)
            }
        }
    }
}
