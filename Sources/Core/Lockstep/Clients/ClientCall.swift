import Synchronization

/// A client's request to a member, until it is answered.
package final class ClientCall: @unchecked Sendable {
    // Unchecked because, after submission, only the thread that runs the client's loop accesses the mutable properties.

    enum Content {
        /// Waits until a member is connected.
        case connect
        /// Asks for the schema of the group.
        case schema
        case open(nonce: UInt64, identity: SessionKey?)
        /// An update with its number in the session.
        case update(sequence: UInt64, method: UInt32, arguments: [UInt8])
        case outcome(of: CallID)
        case ask(ClientQuestion)
        case watch
        case keep
        case close
    }

    let content: Content
    /// The tracing data sent with the call.
    let baggage = CallBaggage.current(upTo: ClientLimit.baggageBytesMax)
    let reply: PendingReply
    let deadline: Int64
    /// The session that the call belongs to.
    let session: ClientSession?
    /// The call's place among all calls of the client.
    var number: UInt64 = 0
    /// The time at which the call was last sent.
    var sentAt: Int64 = 0
    /// True if the call may have run, though no member has confirmed it.
    var mayHaveRun = false
    /// The members' answers, for a call to all members.
    var answers: [MemberAnswer] = []
    /// The members that have refused the call.
    var avoided: Set<UInt64> = []
    var retryAt: Int64 = 0
    /// The reason why the last attempt was refused.
    var refusal: LockstepError?
    /// The time at which a member has first refused the call as overloaded.
    var overloadedSince: Int64?

    init(_ content: Content, _ reply: PendingReply, in session: ClientSession? = nil, deadline: Int64) {
        self.content = content
        self.reply = reply
        self.session = session
        self.deadline = deadline
    }

    /// The number of an update in its session; nil for other calls.
    var sequence: UInt64? {
        if case .update(let sequence, _, _) = content { sequence } else { nil }
    }

    var isUpdate: Bool { sequence != nil }

    /// True for a query that the member may keep until it has news.
    var isWaitingQuery: Bool {
        if case .ask(let question) = content { question.mode?.mayWait == true } else { false }
    }

    /// The size of the encoded arguments.
    var argumentBytes: Int {
        switch content {
        case .update(_, _, let arguments): arguments.count
        case .ask(let question): question.arguments.count
        case .connect, .schema, .open, .outcome, .watch, .keep, .close: 0
        }
    }
}

/// A query or a direct method, and where it runs.
struct ClientQuestion {
    enum Target: Equatable {
        /// At the client's member, for a query alone.
        case any
        /// At the member of an incarnation.
        case one(UInt64)
        case all
    }

    let target: Target
    let isQuery: Bool
    let way: QueryWay
    let mode: QueryMode?
    /// The point in the history that a query sees; nil for the present.
    let point: PastPoint?
    let method: UInt32
    /// The encoded arguments, without the call's header.
    let arguments: [UInt8]
}

/// A session of this client with a group. Only the client's loop accesses its mutable state, except where noted.
package final class ClientSession: @unchecked Sendable {
    let group: GroupID
    let policy: Client.MemberPolicy
    /// The actor's schema, encoded.
    let schema: [UInt8]
    /// Receives the group's published changes.
    let changes: ClientChanges

    /// Nil until the session is open. Any task may read it from then on.
    var key: SessionKey?
    /// The error that prevents all further calls.
    var failure: LockstepError?
    var turn = 0
    /// The members that had the group's replicas when a member without one was last called; empty before that.
    var replicas: Set<UInt64> = []
    /// The updates that were sent and whose outcomes are awaited, in ascending order.
    private(set) var awaited: [UInt64] = []
    /// The time at which the group was last told that the client is alive.
    var toldAt: Int64 = 0
    var isTelling = false
    /// True if a view has begun since the group was last told. A new history may have ended the session then.
    var isInDoubt = false
    /// The connection over which the session's last update was sent.
    weak var updateLink: ClientLink?
    /// The connection that the policy has chosen last, and the time until which calls take it without a new choice.
    weak var chosenLink: ClientLink?
    var choiceExpiry: Int64 = 0
    /// The connection that carries the group's published changes.
    weak var watchLink: ClientLink?
    /// The send time of the client's last message that the group has received. Any task may read it.
    private let heardAt = Atomic<Int64>(0)
    /// True once the session has ended with ``LockstepError/Code/sessionExpired``. Any task may read it.
    let hasExpired = Atomic(false)
    /// True once the session has ended with ``LockstepError/Code/groupDeleted``. Any task may read it.
    let isOfDeletedGroup = Atomic(false)

    init(_ group: GroupID, _ policy: Client.MemberPolicy, schema: [UInt8], changes: ClientChanges) {
        self.group = group
        self.policy = policy
        self.schema = schema
        self.changes = changes
    }

    /// Fails all further calls, and ends the changes. The first error stays.
    func end(because error: LockstepError) {
        failure = failure ?? error
        hasExpired.store(failure?.code == .sessionExpired, ordering: .releasing)
        isOfDeletedGroup.store(failure?.code == .groupDeleted, ordering: .releasing)
        changes.feed.end(because: error)
    }

    /// The time for which the group may not have heard from the client.
    var silence: Int64 { max(0, now() - heardAt.load(ordering: .acquiring)) }

    /// Records that the group has received a message sent at `time`.
    func note(heard time: Int64) { heardAt.store(max(time, heardAt.load(ordering: .relaxed)), ordering: .releasing) }

    /// Returns the number below which no outcome is awaited, to send with the update `sequence`.
    func settled(with sequence: UInt64) -> UInt64 { min(awaited.first ?? sequence, sequence) }

    /// Returns the last update before `sequence` whose outcome is awaited.
    func lastAwaited(before sequence: UInt64) -> UInt64? { awaited.last { $0 < sequence } }

    /// True if an update may be sent: it is within the window that begins at the first awaited update.
    func hasRoom(for sequence: UInt64) -> Bool { sequence - settled(with: sequence) < ClientSessions.windowMax }

    /// Notes that an update is sent. Updates are first sent in the order of their numbers.
    func noteSent(_ sequence: UInt64) {
        if awaited.last.map({ $0 < sequence }) ?? true { awaited.append(sequence) }
    }

    func settle(_ sequence: UInt64) {
        if let place = awaited.firstIndex(of: sequence) { awaited.remove(at: place) }
    }
}

/// The orders that a client's tasks give its thread.
package final class ClientOrders: Sendable {
    package enum Order: Sendable {
        case submit(ClientCall)
        /// Ends a session without telling its group.
        case abandon(ClientSession)
        /// Ends everything, and then answers.
        case close(PendingReply)
    }

    private let loop: LoopLender<ClientLoop>
    private let lastMembers = Mutex<[ClusterView.Member]>([])
    /// The limit of the member that has reported last.
    let valueLimit = Mutex(ValueLimit.usual)

    init(_ loop: LoopLender<ClientLoop>) { self.loop = loop }

    var members: [ClusterView.Member] { lastMembers.withLock { $0 } }

    var isClosed: Bool { loop.orders.isClosed }

    func note(_ members: [ClusterView.Member]) { lastMembers.withLock { $0 = members } }

    /// Gives an order to the thread, or answers it at once if the client is closed.
    package func give(_ order: Order) {
        guard !loop.orders.give(order) else { return }
        switch order {
        case .submit(let call): call.reply.fail(Self.closed)
        case .abandon: break
        case .close(let reply): reply.succeed(())
        }
    }

    /// Sends a short call on this thread if the client is idle, and otherwise gives the call to the client's thread.
    func send(_ call: ClientCall) {
        let isShort = call.argumentBytes <= ControlLimit.payloadBytesMax
        if isShort, loop.borrow({ $0.sendAlone(call) }) == true { return }
        give(.submit(call))
    }

    /// Receives the answer to a call on this thread if it comes soon, so that the caller need not be suspended.
    func receiveAnswer(to call: ClientCall) { loop.borrow { $0.receiveAnswer(to: call) } }

    static let closed = LockstepError(.clientClosed, "The client is closed. Connect a new client.")
}
