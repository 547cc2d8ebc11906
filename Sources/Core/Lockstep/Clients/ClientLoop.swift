import CLockstep
import Glibc
import Logging
import Synchronization

/// The thread of a client.
///
/// It keeps each call until there is an answer, and sends it again, with the same number, when the connection with its
/// member is lost, or the member has lost its majority. So nothing that waits depends on one member.
package final class ClientLoop: SocketLoop {
    /// Each turn goes through all open calls, so it takes all answers that have arrived.
    package static let messagesPerTurn = Int.max
    /// The time after which a search for a member tries further addresses, beside those that have not answered yet.
    private static let searchStep: Int64 = 200_000_000
    /// The time for which a call is sent again that members refuse as overloaded. The later updates of its session wait behind it,
    /// and they may be the ones that free memory.
    private static let overloadTimeout: Int64 = 1_000_000_000
    /// The longest time for which a caller reads the socket itself. Sleeping and being woken would add little to a longer wait.
    private static let pollTimeMax: Int64 = 300_000

    package let sockets: SocketSet<ClientMessage, ClientLink, ClientOrders.Order>
    package private(set) lazy var orders = ClientOrders(LoopLender(self))
    private let configuration: ClientConfiguration
    private let key: SecretKey
    /// Connects to a member of another host; returns nil if this program cannot.
    private let connect: Connect
    private let logger: Logger
    private let silence: Int64

    private var map: ClientMap
    /// The connections, one for each address.
    private var links: [ClientLink] { sockets.links }
    /// The calls that wait to be sent, in order.
    private var waiting: [ClientCall] = []
    private var callsEver: UInt64 = 0
    /// The sessions that are open.
    private var sessions: [ClientSession] = []
    /// A problem that must be fixed before this client can talk to a member.
    private var problem: LockstepError?
    /// The error of all calls, once a member has said that this client's credentials are revoked. A revocation is final.
    private var revocation: LockstepError?
    private var closing: (replies: [PendingReply], deadline: Int64)?

    package typealias Connect = (NodeAddress) throws(RendezvousError) -> (any ControlSocket)?

    package init(
        _ configuration: ClientConfiguration, _ key: SecretKey, _ logger: Logger,
        connect: @escaping Connect
    ) throws(RendezvousError) {
        self.configuration = configuration
        self.key = key
        self.connect = connect
        sockets = try SocketSet(of: configuration.name, in: configuration.cluster, logger: logger)
        self.logger = logger
        silence = configuration.failureTimeout.nanoseconds
        map = ClientMap(cluster: configuration.cluster, seeds: configuration.seeds)
        // Other threads read the property too.
        _ = orders
    }

    package func finishTurn() {
        for link in links {
            if link.end(silence: silence) <= now() {
                close(link, "it says nothing")
            } else if link.takePing(silence: silence) {
                send(.ping, on: link)
            }
        }
        leaveIdle()
        if isAdrift { explore() }
        expire()
        tellSessions()
        for link in links {
            for key in exchange(&link.endedWatches, with: []) { send(.unwatch(key), on: link) }
        }
        sendWaiting()
        if let closing, isSilent || closing.deadline <= now() { end(closing.replies) }
    }

    /// True if no call waits to be sent or answered.
    private var isSilent: Bool {
        waiting.isEmpty && links.allSatisfy { $0.calls.values.allSatisfy(\.reply.isAnswered) }
    }

    /// True if the client has been connected, and now reaches no member that has a majority.
    private var isAdrift: Bool { map.isKnown && closing == nil && !links.contains(where: \.serves) }

    private func end(_ replies: [PendingReply]) {
        let unfollowed = sockets.close()
        for session in sessions { session.changes.feed.end(because: ClientOrders.closed) }
        unfollowed.forEach(orders.give)
        for reply in replies { reply.succeed(()) }
    }

    // MARK: - Orders

    package func follow(_ order: ClientOrders.Order) {
        switch order {
        case .submit(let call):
            if let full = CallLimit.refusal(at: waiting.count, waitingFor: "a member") { return fail(call, full) }
            if closing == nil { add(call) } else { call.reply.fail(ClientOrders.closed) }
        case .abandon(let session): end(session, Self.outOfReach(session.group))
        case .close(let reply):
            if closing == nil { close() }
            closing?.replies.append(reply)
        }
    }

    private func add(_ call: ClientCall) {
        number(call)
        waiting.append(call)
    }

    private func number(_ call: ClientCall) {
        callsEver += 1
        call.number = callsEver
    }

    // MARK: - On the thread of a caller

    /// Sends a call. Returns false, and does nothing, unless it is the only call: the loop's own thread handles many calls better.
    func sendAlone(_ call: ClientCall) -> Bool {
        guard closing == nil, call.deadline > now(), waiting.isEmpty, links.allSatisfy({ $0.calls.isEmpty }) else {
            return false
        }
        number(call)
        var held: Set<ObjectIdentifier> = []
        if !trySending(call, &held) { waiting.append(call) }
        if !waiting.isEmpty { sockets.orders.wake.wake() }
        return true
    }

    /// Waits a moment for the answer to a call, if that is its member's only call and the member has answered the last call soon.
    func receiveAnswer(to call: ClientCall) {
        guard closing == nil, let link = links.first(where: { $0.calls[call.number] != nil }), link.calls.count == 1,
            link.lastRoundTrip < Self.pollTimeMax
        else { return }
        receive(from: link, until: call.reply, within: Self.pollTimeMax)
        let hasLeftWork = !waiting.isEmpty || isAdrift || links.contains { !$0.endedWatches.isEmpty }
        if hasLeftWork { sockets.orders.wake.wake() }
    }

    // MARK: - Closing

    /// Ends the waiting calls, and every session in its group.
    private func close() {
        let timeout = min(silence, configuration.callTimeout.nanoseconds)
        closing = ([], now().deadline(after: timeout))
        for call in links.flatMap({ $0.calls.values.sorted { $0.number < $1.number } }) {
            call.mayHaveRun = true
            fail(call, ClientOrders.closed)
        }
        for call in waiting + links.flatMap({ $0.takeCalls(where: \.isWaitingQuery) }) {
            fail(call, ClientOrders.closed)
        }
        waiting = []
        for session in sessions where session.failure == nil {
            add(ClientCall(.close, PendingReply(), in: session, deadline: now().deadline(after: timeout)))
        }
    }

    // MARK: - Calls

    /// Fails a call that is not sent again.
    private func fail(_ call: ClientCall, _ error: LockstepError) {
        settle(call)
        if case .watch = call.content { call.session?.changes.feed.end(because: error) }
        // The client must not keep a session alive that it has failed to close.
        if case .close = call.content, closing == nil, let session = call.session { end(session, ClientOrders.closed) }
        let isUnknown = call.mayHaveRun && call.changesSomething && error.code != .outcomeUnknown
        call.reply.fail(isUnknown ? LockstepError.unknown(after: error) : error)
    }

    /// Records that the call's outcome is no longer awaited.
    private func settle(_ call: ClientCall) {
        if let sequence = call.sequence { call.session?.settle(sequence) }
        guard case .keep = call.content, let session = call.session else { return }
        session.isTelling = false
        session.toldAt = now()
    }

    private func expire() {
        let now = now()
        for link in links {
            let due = link.calls.values.filter { $0.deadline <= now || $0.reply.isAnswered }
            for call in due.sorted(by: { $0.number < $1.number }) {
                call.mayHaveRun = true
                fail(call, (call.changesSomething ? nil : call.refusal) ?? Self.unanswered(call))
            }
        }
        waiting.removeAll { call in
            guard call.deadline <= now || call.reply.isAnswered else { return false }
            fail(call, call.refusal ?? (call.mayHaveRun ? Self.unanswered(call) : noMember(call)))
            return true
        }
    }

    private static func unanswered(_ call: ClientCall) -> LockstepError {
        call.changesSomething
            ? LockstepError(
                .outcomeUnknown,
                """
                The call was sent, and no member answered before its deadline. It may have run. Look at the state \
                before trying again.
                """)
            : LockstepError(
                .noAnswer, "No member has answered before the deadline. A query changes nothing: ask again.")
    }

    private func noMember(_ call: ClientCall) -> LockstepError {
        if case .connect = call.content {
            return problem.map {
                LockstepError(
                    .joinTimedOut, "No member of \"\(configuration.cluster)\" serves this client. \($0.message)",
                    cause: $0)
            }
                ?? LockstepError(
                    .joinTimedOut,
                    """
                    No member of the cluster "\(configuration.cluster)" was found on this host or at the seeds. Start nodes, or \
                    name other seeds.
                    """)
        }
        if isAdrift, let view = links.lazy.compactMap(\.view).first,
            let member = view.nodes.first(where: { $0.id == view.speaker })
        {
            return .withoutMajority(member.name)
        }
        return LockstepError(
            .notExecuted,
            """
            No member could be reached before the deadline, so the call was not sent. Check the network and that the \
            nodes are running, and try again.
            """ + (problem.map { " \($0.message)" } ?? ""))
    }

    private func sendWaiting() {
        guard !waiting.isEmpty else { return }
        // A refused update must not wait behind a later one that has no room before it is answered.
        let calls = waiting.sorted { $0.number < $1.number }
        waiting = []
        var held: Set<ObjectIdentifier> = []
        var left: [ClientCall] = []
        // Calls whose link breaks meanwhile are in `waiting` again, and nothing may overtake them on another link.
        for call in calls where !waiting.isEmpty || !trySending(call, &held) { left.append(call) }
        waiting = (left + waiting).sorted { $0.number < $1.number }
    }

    /// Returns false if the call has to wait. Updates of a session do not overtake each other.
    private func trySending(_ call: ClientCall, _ held: inout Set<ObjectIdentifier>) -> Bool {
        if let revocation {
            fail(call, revocation)
            return true
        }
        if case .connect = call.content {
            // The problem may be that of one member, such as an expired certificate, so all members are tried first.
            if let problem, links.allSatisfy({ !$0.isReady }), problem.code == .invalidConfiguration, map.hasTriedAll()
            {
                fail(call, problem)
                return true
            }
            guard links.contains(where: \.isReady) else {
                explore()
                return false
            }
            call.reply.succeed(())
            return true
        }
        guard let session = call.session else { preconditionFailure("a call must belong to a session") }
        if let failure = session.failure {
            fail(call, failure)
            return true
        }
        if session.key == nil, call.needsOpenSession {
            // The session was never open.
            fail(call, ClientOrders.closed)
            return true
        }
        let id = ObjectIdentifier(session)
        if call.isUpdate && held.contains(id) { return false }
        guard call.retryAt <= now(), call.sequence.map(session.hasRoom) ?? true,
            let link = chooseLink(for: call, session), link.hasRoom(for: call)
        else {
            if call.isUpdate { held.insert(id) }
            return false
        }
        do {
            try link.view?.valueLimit.check(call: call.argumentBytes)
        } catch {
            fail(call, error)
            return true
        }
        if let sequence = call.sequence {
            session.noteSent(sequence)
            session.updateLink = link
        }
        link.begin(call)
        send(.request(call.number, call.request(session, configuration)), on: link)
        return true
    }

    private func chooseLink(for call: ClientCall, _ session: ClientSession) -> ClientLink? {
        if call.isUpdate, session.policy.keepsOrder, let link = session.updateLink, link.carriesUpdate(of: session) {
            // Over another connection this update might run before the updates in flight.
            return link.member.map(call.avoided.contains) == false ? link : nil
        }
        guard session.policy.keepsOrder, call.target == nil, call.avoided.isEmpty else {
            return findLink(for: call, session)
        }
        if now() < session.choiceExpiry, let link = session.chosenLink, link.serves, link.connection.socket != nil {
            return link
        }
        session.chosenLink = findLink(for: call, session)
        // A better member may be in reach by then.
        session.choiceExpiry = now() + ClientMap.pauseMin
        return session.chosenLink
    }

    /// Returns the connection with the first member that the session's policy names; nil if the call has to wait.
    private func findLink(for call: ClientCall, _ session: ClientSession) -> ClientLink? {
        if session.policy.comparesDistances { map.members.forEach { _ = reach($0) } }
        let able = map.members.filter { member in
            call.target.map { member.incarnation == $0 } ?? !call.avoided.contains(member.incarnation)
        }
        session.turn += 1
        let candidates = able.map { member in
            Client.MemberPolicy.Candidate(
                name: member.name, rank: member.rank, isOnThisHost: map.isOnThisHost(member),
                distance: distance(to: member))
        }
        // A member that is called by name need not be one that the policy would choose.
        let policy = call.target != nil ? .first : session.policy
        var cutOff: ClientLink?
        var places = policy.order(candidates, turn: session.turn)
        // The other members come last, because the replicas may have moved.
        if !session.replicas.isEmpty {
            places = [true, false].flatMap { isReplica in
                places.filter { session.replicas.contains(able[$0].incarnation) == isReplica }
            }
        }
        for place in places {
            switch reach(able[place]) {
            case .ready(let link) where link.serves: return link
            case .ready(let link): cutOff = cutOff ?? link
            case .connecting: return nil
            case .unreachable: continue
            }
        }
        if let cutOff, call.isLocal { return cutOff }
        if able.isEmpty, !call.avoided.isEmpty {
            // All members have refused the call, which may be temporary.
            call.avoided = []
            call.retryAt = now() + ClientMap.pauseMin
        } else if let target = call.target, able.isEmpty, map.isKnown {
            call.refusal = LockstepError(
                .notReplica,
                "The member \(target) is not in the cluster any more, so nothing was sent. Call another member.")
            call.retryAt = call.deadline
        } else {
            map.lookAround()
            // A member that has refused the call may be the only one in reach, and take it later.
            if !call.avoided.isEmpty {
                call.avoided = []
                call.retryAt = now() + ClientMap.pauseMin
            }
            explore()
        }
        return nil
    }

    // MARK: - Links

    private enum Reach {
        case ready(ClientLink)
        case connecting
        case unreachable
    }

    private func link(at place: ClientPlace) -> ClientLink? { links.first { $0.place == place } }

    /// Returns nil for a member whose last connection has failed, so that no call waits for the next attempt.
    private func distance(to member: ClusterView.Member) -> Int64? {
        guard let place = map.place(of: member), !map.hasFailed(place) else { return nil }
        return link(at: place)?.distance
    }

    private func reach(_ member: ClusterView.Member) -> Reach {
        guard let place = map.place(of: member) else { return .unreachable }
        guard let link = link(at: place) else { return open(to: place) ? .connecting : .unreachable }
        guard link.isReady else { return .connecting }
        return link.member == member.incarnation ? .ready(link) : .unreachable
    }

    /// Tries to connect to any member while no connected member has a majority.
    private func explore() {
        let attemptsMax = 3
        guard !links.contains(where: \.serves) else { return }
        var attempts = links.count { !$0.isReady && now() - $0.connection.openedAt < Self.searchStep }
        for place in map.leads() where attempts < attemptsMax && link(at: place) == nil {
            if open(to: place) { attempts += 1 }
        }
    }

    /// Opens a connection; returns false if it is too early for another attempt, or the attempt fails.
    private func open(to place: ClientPlace) -> Bool {
        guard !map.rests(place) else { return false }
        guard let socket = makeSocket(to: place) else {
            map.noteFailure(of: place)
            return false
        }
        add(ClientLink(socket, to: place, in: configuration.cluster, key: key))
        return true
    }

    private func makeSocket(to place: ClientPlace) -> (any ControlSocket)? {
        switch place {
        case .local(let address):
            // A socket whose owner is unknown counts as another user's.
            guard case .success(let socket) = LocalSocket.connect(to: address.text),
                let owner = try? socket.peer(), owner.user == getuid()
            else { return nil }
            return socket
        case .remote(let address):
            // The loop tries again, and a call that reaches no member fails at its deadline.
            return try? connect(address)
        }
    }

    /// Closes idle connections, but keeps one to a member with a majority: a member has room for a limited number of clients.
    private func leaveIdle() {
        // A policy that compares distances needs the links' measurements.
        guard links.count > 1, !sessions.contains(where: \.policy.comparesDistances) else { return }
        let time = now() - 3 * silence
        for link in links where link.isIdle(since: time) && links.contains(where: { $0 !== link && $0.serves }) {
            guard !sessions.contains(where: { $0.watchLink === link }) else { continue }
            if sockets.remove(link) { link.connection.close() }
        }
    }

    package func introduce(on link: ClientLink) {
        send(.hello(cluster: configuration.cluster, name: configuration.name), on: link)
    }

    package func object(to error: ControlError, of link: ClientLink) { close(link, describe(error)) }

    package func close(_ link: ClientLink) {
        close(link, link.connection.socket?.problem ?? "it is gone, or does not read")
    }

    private func describe(_ error: ControlError) -> String {
        switch error {
        case .otherKey:
            problem = LockstepError(
                .invalidConfiguration,
                """
                The cluster "\(configuration.cluster)" and this client have different keys. Use credentials of the \
                present cluster key.
                """
            )
            return "it has a different key"
        case .otherVersion(let theirs):
            problem = LockstepError(
                .incompatible,
                """
                A member speaks version \(theirs) of the messages, and this client version \(ControlLimit.wireVersion): run one \
                release of Lockstep.
                """)
            return "it speaks version \(theirs) of the messages"
        case .malformed(let reason): return "its message cannot be read: \(reason)"
        }
    }

    package func receive(_ message: ClientMessage, _: Descriptor?, from link: ClientLink) {
        switch message {
        case .members(let number, let speaker, let hasMajority, let limit, let nodes):
            let view = ClientView(
                number: number, speaker: speaker, hasMajority: hasMajority, valueLimit: ValueLimit(bytes: limit),
                nodes: nodes)
            note(view, on: link)
        case .replicas(let group, let members):
            for call in link.calls.values where call.session?.group == group { call.session?.replicas = Set(members) }
            for session in sessions where session.group == group && session.watchLink === link {
                session.replicas = Set(members)
                watch(session)
            }
        case .answer(let number, let answer):
            if let call = link.end(number) { finish(call, answer, link) }
        case .refusal(let number, let code, let sentence):
            if let call = link.end(number) { note(LockstepError(LockstepError.Code(code), sentence), of: call, link) }
        case .said(let number, let rank, let node, let outcome):
            let answer = outcome.answer
            link.calls[number]?.answers.append((ClusterView.Member(node, rank: rank), answer))
        case .change(let key, let cursor, let bytes):
            for session in sessions where session.key == key && session.watchLink === link {
                session.changes.take(cursor, bytes)
            }
        case .reject(let code, let sentence):
            if code == .revoked { revocation = LockstepError(.notPermitted, sentence) }
            problem = problem ?? LockstepError(.rendezvousFailed, sentence)
            close(link, sentence, isOrderly: true)
        case .pong: break
        default: close(link, "its message is out of sequence")
        }
    }

    private func note(_ view: ClientView, on link: ClientLink) {
        let hasLostMajority = link.serves && !view.hasMajority
        link.note(view)
        orders.valueLimit.withLock { $0 = view.valueLimit }
        problem = nil
        map.note(view, from: link.place)
        // Closing moves the calls and the watches. A new connection learns when the member has a majority again.
        if hasLostMajority { close(link, "it has no majority", isOrderly: true) } else { followMajority() }
    }

    /// Takes a new view, if there is one, and stops using the members that are not in it: they may not know that yet.
    private func followMajority() {
        guard map.follow(links.compactMap(\.view)) else { return }
        orders.note(map.all)
        for session in sessions {
            session.isInDoubt = true
            session.chosenLink = nil
        }
        for link in links {
            guard let member = link.member, !map.contains(member) else { continue }
            guard link.calls.values.contains(where: \.isQuery) else {
                close(link, "it is not in the view")
                continue
            }
            // A query stays open until the member answers or the connection ends: only that tells whether the member has died of it.
            for call in link.takeCalls(where: { !$0.isQuery && $0.mayBeSentAgain }) { sendAgain(call) }
            replace(link)
        }
    }

    /// - Parameter isOrderly: True if the member has said that it ends the connection.
    private func close(_ link: ClientLink, _ reason: String, isOrderly: Bool = false) {
        guard sockets.remove(link) else { return }
        let isOrderly = isOrderly || hasTakenLeave(link)
        if let text = link.connection.socket?.problem { problem = LockstepError(.invalidConfiguration, text) }
        link.connection.close()
        map.noteFailure(of: link.place)
        logger.debug(
            "a connection with a member has ended", metadata: ["at": "\(link.place)", "because": "\(reason)"])
        for call in link.takeCalls() {
            if call.isQuery, !isOrderly {
                fail(call, Self.goneWithQuery)
            } else if call.mayBeSentAgain {
                sendAgain(call)
            } else {
                call.mayHaveRun = true
                fail(
                    call,
                    LockstepError(.outcomeUnknown, "The member was lost before it answered; the call may have run."))
            }
        }
        replace(link)
        followMajority()
    }

    /// Queues a call again that was sent to a member that will not answer it.
    private func sendAgain(_ call: ClientCall) {
        call.mayHaveRun = true
        waiting.append(call)
    }

    /// Lets other connections take over the calls and the watches of this one.
    private func replace(_ link: ClientLink) {
        waiting.sort { $0.number < $1.number }
        for session in sessions where session.watchLink === link { watch(session) }
    }

    /// Reads the messages received before the connection broke; returns true if the member announced its end.
    private func hasTakenLeave(_ link: ClientLink) -> Bool {
        while case .message(let message, _) = link.connection.receive() {
            switch message {
            case .reject: return true
            case .answer, .refusal, .said: receive(message, nil, from: link)
            default: break
            }
        }
        return false
    }

    /// The error of a query whose member has ended: a query that crashes one member would crash the next one too.
    private static let goneWithQuery = LockstepError(
        .noAnswer,
        """
        The member was lost before it answered. The query may have crashed it, so no other member was asked. A query \
        changes nothing: ask again if it cannot be the cause.
        """)

    private func watch(_ session: ClientSession) {
        session.watchLink = nil
        if closing == nil, session.failure == nil {
            add(ClientCall(.watch, PendingReply(), in: session, deadline: .max))
        }
    }

    // MARK: - Answers

    private func finish(_ call: ClientCall, _ answer: ClientAnswer, _ link: ClientLink) {
        settle(call)
        if let session = call.session {
            if let history = answer.history { session.changes.feed.enter(history) }
            if answer.version > 0 { session.changes.note(version: answer.version) }
            if call.renews { session.note(heard: call.sentAt) }
            switch call.content {
            case .open(let nonce, _):
                // If the caller no longer waits, the session expires by itself.
                guard !call.reply.isAnswered else { return }
                session.key = SessionKey(opened: answer.version, nonce: nonce)
                session.toldAt = now()
                sessions.append(session)
            case .update: session.toldAt = now()
            case .watch:
                session.watchLink = link
                // The session may have ended while the answer was on its way.
                if session.failure != nil { unwatch(session) }
            case .close: end(session, ClientOrders.closed)
            case .ask(let question) where question.target == .all: return call.reply.succeed(call.answers)
            case .connect, .schema, .ask, .outcome, .keep: break
            }
        }
        call.reply.succeed(answer)
    }

    private func note(_ error: LockstepError, of call: ClientCall, _ link: ClientLink) {
        if error.code == .sessionExpired || error.code == .groupDeleted, let session = call.session {
            end(session, error)
        }
        let mayHaveRun = error.code == .outcomeUnknown
        if error.code == .overloaded {
            call.overloadedSince = call.overloadedSince ?? now()
            if let since = call.overloadedSince, now() - since > Self.overloadTimeout { return fail(call, error) }
        }
        guard error.maySucceedElsewhere, call.target == nil, call.mayBeSentAgain || !mayHaveRun else {
            return fail(call, error)
        }
        if mayHaveRun { call.mayHaveRun = true }
        call.refusal = error
        call.session?.chosenLink = nil
        if let member = link.member { call.avoided.insert(member) }
        waiting.append(call)
    }

    private static func outOfReach(_ group: GroupID) -> LockstepError {
        LockstepError(
            .sessionExpired,
            """
            The group "\(group)" was out of reach for so long that the client has ended its session. The next call opens \
            another session.
            """)
    }

    private func end(_ session: ClientSession, _ error: LockstepError) {
        session.end(because: error)
        sessions.removeAll { $0 === session }
        unwatch(session)
    }

    /// Lets the member forget the watch of a session that has ended, at the end of this turn.
    private func unwatch(_ session: ClientSession) {
        if let key = session.key { session.watchLink?.endedWatches.append(key) }
        session.watchLink = nil
    }

    // MARK: - Time

    /// Tells the groups that the client is there, before its sessions end. After a view change it does so at once, to
    /// learn whether the sessions still exist.
    private func tellSessions() {
        guard closing == nil else { return }
        let interval = configuration.sessionTimeout.nanoseconds / 3
        for session in sessions where session.failure == nil && !session.isTelling {
            guard session.isInDoubt || session.toldAt + interval <= now() else { continue }
            session.isTelling = true
            session.isInDoubt = false
            let deadline = configuration.sessionTimeout.deadline
            add(ClientCall(.keep, PendingReply(), in: session, deadline: deadline))
        }
    }

    package var deadline: Int64? {
        let present = now()
        var first = closing?.deadline ?? .max
        for link in links {
            first = min(first, link.deadline(silence: silence))
            for call in link.calls.values where !call.reply.isAnswered { first = min(first, call.deadline) }
        }
        // A member may be reachable after the pause.
        for call in waiting { first = min(first, call.deadline, max(call.retryAt, present + ClientMap.pauseMin)) }
        let interval = configuration.sessionTimeout.nanoseconds / 3
        for session in sessions where session.failure == nil && !session.isTelling {
            first = min(first, session.isInDoubt && closing == nil ? present : session.toldAt + interval)
        }
        if isAdrift { first = min(first, present + Self.searchStep) }
        return first == .max ? nil : first
    }
}

extension LockstepError {
    /// Returns the error for a request that a member does not take, because it has no majority.
    static func withoutMajority(_ member: String) -> LockstepError {
        LockstepError(
            .notExecuted,
            """
            The call did not run, because the member "\(member)" has no majority. Start the missing nodes or repair \
            the network, and try again.
            """)
    }
}

extension ClientCall {
    fileprivate var needsOpenSession: Bool {
        switch content {
        case .connect, .schema, .open: false
        case .update, .outcome, .ask, .watch, .keep, .close: true
        }
    }

    /// True if the call extends the session when it runs.
    fileprivate var renews: Bool {
        switch content {
        case .open, .update, .watch, .keep: true
        case .connect, .schema, .ask, .outcome, .close: false
        }
    }

    private var question: ClientQuestion? {
        if case .ask(let question) = content { question } else { nil }
    }

    /// The one member that the call is for, if any.
    fileprivate var target: UInt64? {
        if case .one(let member)? = question?.target { member } else { nil }
    }

    /// True if a member can answer the call without a majority.
    fileprivate var isLocal: Bool { question?.way == .local && question?.target != .all }

    /// True for a query of the actor, which may crash the member that runs it.
    fileprivate var isQuery: Bool { question?.isQuery == true && !isWaitingQuery }

    /// True if the call may change something, so that it matters whether it has run.
    fileprivate var changesSomething: Bool { isUpdate || question?.isQuery == false }

    /// True if the call may be sent to another member: the replicas recognize a repeated update, and a query changes nothing.
    fileprivate var mayBeSentAgain: Bool { target == nil && question?.isQuery != false }

    /// Returns the request that is sent to a member for this call.
    fileprivate func request(_ session: ClientSession, _ configuration: ClientConfiguration) -> ClientRequest {
        let timeout = max(0, deadline - now())
        switch content {
        case .connect: preconditionFailure("a connection is no request")
        case .open(let nonce, let identity):
            return .open(
                session.group, nonce: nonce, timeout: configuration.sessionTimeout.nanoseconds, schema: session.schema,
                identity: identity)
        case .schema: return .schema(session.group)
        case .outcome(let call): return .outcome(session.group, of: call)
        case .update(let sequence, let method, let arguments):
            guard let key = session.key else { preconditionFailure("an update must be one of a session") }
            let previous = session.policy.keepsOrder ? session.lastAwaited(before: sequence) : nil
            let id = ClientCallID(
                session: key, sequence: sequence, settled: session.settled(with: sequence), after: previous)
            return .update(
                session.group, id, patience: timeout, method: method, baggage: baggage ?? [], arguments: arguments)
        case .ask(let question):
            var call = CallArguments()
            call.begin(question.method, as: .askedQuery, question: number, baggage: baggage)
            call.add(encodedBytes: question.arguments)
            // Leave time to report which members have not answered.
            let asksAll = question.target == .all
            let bytes = MemberCallBytes(
                group: session.group, view: 0, way: question.way, mode: question.mode, point: question.point,
                patience: asksAll ? timeout / 4 * 3 : timeout,
                payload: call.bytes)
            return asksAll ? .all(bytes) : .query(bytes)
        case .watch, .keep, .close:
            guard let key = session.key else { preconditionFailure("a session must be open before it goes on") }
            if case .watch = content { return .watch(session.group, key, after: session.changes.cursor) }
            if case .keep = content { return .keep(session.group, key) }
            return .close(session.group, key)
        }
    }
}
