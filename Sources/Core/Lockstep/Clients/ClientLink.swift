import CLockstep

/// The address at which a client reaches a member.
enum ClientPlace: Hashable {
    case local(ClientAddress)
    case remote(NodeAddress)
}

/// A member's report of its view.
struct ClientView {
    let number: UInt64
    let speaker: UInt64
    let hasMajority: Bool
    let valueLimit: ValueLimit
    let nodes: [MeshNode]
}

/// A client's connection with a member. It belongs to the client's thread.
package final class ClientLink: SocketLink {
    package let connection: Connection<ClientMessage>
    /// The limit of unanswered requests: below a member's limit, so that none is refused.
    private static let requestsMax = 200

    let place: ClientPlace
    /// The member's last report; nil until the member has introduced itself.
    private(set) var view: ClientView?
    /// The time of the member's first report.
    private var reachedAt: Int64?
    /// The time that the last answer took, in nanoseconds.
    private(set) var lastRoundTrip: Int64 = 0
    private var pingedAt: Int64 = 0
    /// The time of the first request or ping since the member was heard.
    private var askedAt: Int64 = 0
    /// The time of the last request.
    private var usedAt = lockstep_monotonic_ns()
    /// The calls that the member has not answered, by number.
    private(set) var calls: [UInt64: ClientCall] = [:]
    /// The unanswered queries that wait for news, by number. There may be thousands, so no turn of the loop goes through them.
    private var waitingQueries: [UInt64: ClientCall] = [:]
    /// The sessions that have ended, and whose watches the member still keeps.
    var endedWatches: [SessionKey] = []

    init(_ socket: any ControlSocket, to place: ClientPlace, in cluster: String, key: SecretKey) {
        self.place = place
        let address = if case .local(let address) = place { address.text } else { ClientAddress.remote(in: cluster) }
        connection = Connection(socket, Handshake(as: .caller, at: address, key: key))
    }

    /// The client gives up a silent member by itself: see ``end(silence:)``.
    package var expiry: Int64 { .max }

    /// The incarnation of the member.
    var member: UInt64? { view?.speaker }

    /// The time that it took to reach the member, in nanoseconds. Until the member has answered, it is the time so far. So a
    /// member that is still being reached counts as nearer than another member for as long as it may turn out to be.
    var distance: Int64 { (reachedAt ?? lockstep_monotonic_ns()) - connection.openedAt }

    /// True if calls can be sent.
    var isReady: Bool { view != nil }

    /// True if the member has a majority, by its last report.
    var serves: Bool { view?.hasMajority == true }

    /// Returns true if a call may be sent now. The member keeps the arguments of unanswered calls, so long ones wait for each other.
    func hasRoom(for call: ClientCall) -> Bool {
        guard calls.count < Self.requestsMax else { return false }
        guard call.argumentBytes > ControlLimit.payloadBytesMax, let limit = view?.valueLimit else { return true }
        return calls.values.reduce(call.argumentBytes) { $0 + $1.argumentBytes } <= max(limit.bytes, call.argumentBytes)
    }

    /// Records the member's report.
    func note(_ view: ClientView) {
        if self.view == nil { reachedAt = lockstep_monotonic_ns() }
        self.view = view
    }

    /// Records a call that is about to be sent.
    func begin(_ call: ClientCall) {
        if call.isWaitingQuery { waitingQueries[call.number] = call } else { calls[call.number] = call }
        usedAt = lockstep_monotonic_ns()
        call.sentAt = usedAt
        call.answers = []
        if !call.isWaitingQuery { noteAsked(at: usedAt) }
    }

    func end(_ number: UInt64) -> ClientCall? {
        guard let call = calls.removeValue(forKey: number) else { return waitingQueries.removeValue(forKey: number) }
        lastRoundTrip = connection.heardAt - call.sentAt
        return call
    }

    /// Removes the unanswered calls, or some of them, and returns them in their order.
    func takeCalls(where isTaken: (ClientCall) -> Bool = { _ in true }) -> [ClientCall] {
        let taken = [calls.values, waitingQueries.values].joined().filter(isTaken).sorted { $0.number < $1.number }
        for call in taken {
            calls[call.number] = nil
            waitingQueries[call.number] = nil
        }
        return taken
    }

    /// True if an update of a session was sent here, and a caller waits for its outcome.
    func carriesUpdate(of session: ClientSession) -> Bool {
        calls.values.contains { $0.isUpdate && $0.session === session && !$0.reply.isAnswered }
    }

    /// True if no request was sent since `time`, and none is unanswered.
    func isIdle(since time: Int64) -> Bool { isReady && calls.isEmpty && waitingQueries.isEmpty && usedAt < time }

    // MARK: - Whether the member is there

    private func noteAsked(at time: Int64) {
        if askedAt <= connection.heardAt { askedAt = time }
    }

    /// Returns the time at which the member is given up: `silence` after it was asked, unless it answers.
    func end(silence: Int64) -> Int64 {
        guard isReady else { return connection.openedAt + silence }
        return askedAt > connection.heardAt ? askedAt + silence : .max
    }

    /// Returns the time of the next ping. An idle link pings less often, since there may be many clients.
    private func nextPing(silence: Int64) -> Int64 {
        guard isReady else { return .max }
        let isAwaited = !calls.isEmpty || !waitingQueries.isEmpty
        return max(connection.heardAt, pingedAt, isAwaited ? askedAt : 0) + (isAwaited ? silence / 3 : silence)
    }

    /// Returns the time of the next ping, or of giving the member up.
    func deadline(silence: Int64) -> Int64 { min(end(silence: silence), nextPing(silence: silence)) }

    /// Returns true if a ping is due, and records it as sent.
    func takePing(silence: Int64) -> Bool {
        let now = lockstep_monotonic_ns()
        guard now >= nextPing(silence: silence) else { return false }
        pingedAt = now
        noteAsked(at: now)
        return true
    }
}
