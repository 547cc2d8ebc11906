@_spi(Services) import Lockstep
import Synchronization

/// This process's access to the locks, semaphores, elections and barriers that the members of a cluster and its clients
/// share by name.
///
/// ```swift
/// let coordination = try await node.coordination()
/// try await coordination.lock("runway-3").withLock { token in try await land(token) }
/// ```
///
/// Every member calls ``Lockstep/Node/coordination(_:)`` once, when it starts; calls wait until all of them have. A
/// client can use the same primitives: see ``Lockstep/Client/coordination(through:)``.
public final class Coordination: Sendable {
    /// The options of coordination, which should be the same on all members.
    public struct Options: Sendable, Hashable {
        /// The time that a silent member keeps its holds after the others have excluded it. A member that is cut off
        /// gives up its holds after four fifths of this time, before others can acquire them.
        ///
        /// The locks of a member that has left, or has died on a single host, are free at once. Before a node leaves, it cancels the
        /// tasks that run with its locks, and waits for their end for at most four fifths of this time.
        ///
        /// Nil stands for five times `NodeConfiguration.failureTimeout`, and the time must be at least one `failureTimeout`. Each
        /// member keeps its holds for its own value, so a release may change the value one member at a time.
        public var grace: Duration?
        /// The options of this node for the two groups behind all that is shared. With `.dedicatedThread`, heavy use does not hold up
        /// the node's other groups. `usesCanary` and `allowedAtMemoryLimit` are refused, because these groups run no code of yours.
        ///
        /// Coordination is durable if the node has a data directory, unless `durability` is set here. Maps, registers, counters,
        /// latches and queues then outlive a restart of all nodes, and fencing tokens keep growing. The previous members count as
        /// silent: ``grace`` after the recovery their locks are free, and each item that they worked on has one more failed attempt.
        public var group = {
            var options = GroupOptions()
            // A reader that falls further behind must ask for the state of each of its requests.
            options.changesKept = 1 << 16
            return options
        }()
        /// The number of members that keep the shared state, spread over zones, racks and hosts; nil for all members.
        ///
        /// The other members replace replicas that leave. Until then their calls throw `notReplica`: a program on such
        /// a member uses ``Lockstep/Client/coordination(through:)``.
        public var replicas: Int?
        /// The longest `sessionTimeout` that a client may have, if the voters are on several hosts.
        ///
        /// Coordination that begins empty, from a backup or after a loss of data cannot know the holds of an earlier cluster. So it
        /// grants its first lock only after this time, or after ``grace`` if that is longer. Set it to zero if no client uses coordination.
        public var sessionLimit = Duration.seconds(30)

        /// Creates options that suit most clusters.
        public init() {}
    }

    /// The time between two attempts of a call that has failed for a passing reason. It keeps an outage from spinning a task.
    static let retryPause = Duration.milliseconds(100)

    let coordinator: Coordinator.Handle
    let store: Store.Handle
    let requests: PendingRequests
    let scopes: Scopes
    /// The consistency at which a query sees every change published to this process.
    let consistency: Consistency
    /// The time out of touch after which this process holds nothing, even without word from the cluster.
    private let forgottenAfter: Duration?
    /// Nil in a client, whose holds end with its session.
    private let declaration: Declaration?

    private init(
        _ coordinator: Coordinator.Handle, _ store: Store.Handle, in cluster: String?, holdTimeout: Duration,
        on executor: (any TaskExecutor)?, _ consistency: Consistency, declaration: Declaration? = nil,
        forgottenAfter: Duration? = nil
    ) {
        self.declaration = declaration
        self.coordinator = coordinator
        self.store = store
        self.consistency = consistency
        self.forgottenAfter = forgottenAfter
        let scopes = Scopes(in: cluster, holdTimeout: holdTimeout) { coordinator.group.timeSinceHoldsConfirmed }
        self.scopes = scopes
        requests = PendingRequests(coordinator.reading(consistency), on: executor) { scopes.noteExclusion() }
        coordinator.group.register(scopes)
        scopes.afterEachIncarnation { [weak declaration] in declaration?.openGates(after: coordinator.group.incarnation)
        }
        declaration?.openGates()
    }

    convenience init(_ node: Node, _ options: Options) async throws {
        let configuration = node.configuration
        let grace = options.grace?.clamped ?? configuration.failureTimeout * 5
        guard grace >= configuration.failureTimeout else {
            throw LockstepError(
                .invalid,
                "`grace` is \(grace); it must be at least `failureTimeout`, which is \(configuration.failureTimeout).")
        }
        guard options.sessionLimit >= .zero else {
            throw LockstepError(.invalid, "`sessionLimit` is \(options.sessionLimit); it must not be negative.")
        }
        guard !options.group.usesCanary, options.group.allowedAtMemoryLimit.isEmpty else {
            throw LockstepError(
                .invalidConfiguration,
                "`usesCanary` or `allowedAtMemoryLimit` is set for coordination, which runs no code of yours. Leave both out."
            )
        }
        var group = options.group
        if group.chosenDurability == nil, configuration.dataDirectory != nil { group.durability = .everyMember }
        // A member that lost its replica could not give back its locks.
        group.needsReplica = true
        let placement = options.replicas.map { ReplicaPlacement.replicas($0, atLeast: 1) } ?? .everyone
        try await self.init(
            on: node, in: configuration.cluster, grace: grace, holdTimeout: grace * 4 / 5,
            earlierHolds: EarlierHolds(on: node, grace: grace, sessionLimit: options.sessionLimit.clamped),
            placement: placement, group)
    }

    /// - Parameters:
    ///   - cluster: The cluster's name; nil in a simulation.
    ///   - grace: See ``Options/grace``.
    ///   - holdTimeout: The time out of touch after which this process gives up its holds.
    package convenience init(
        on host: some GroupHost, in cluster: String?, grace: Duration, holdTimeout: Duration,
        earlierHolds: EarlierHolds, placement: ReplicaPlacement = .everyone, _ options: GroupOptions
    ) async throws {
        var options = options
        // Values travel as bytes, which all programs decode alike.
        options.assumesEqualBuilds = true
        options.allowedAtMemoryLimit = Self.allowedAtMemoryLimit
        let coordinator = try await host.host(Self.turns, placement: placement, options: options) {
            Coordinator(actorSystem: $0)
        }
        options.allowedAtMemoryLimit = ["remove"]
        let store = try await host.host(Self.values, placement: placement, options: options) { Store(actorSystem: $0) }
        let declaration = Declaration(coordinator, grace: grace, earlierHolds: earlierHolds)
        // The local replica has executed every published change, and running on its thread saves a wake-up.
        self.init(
            coordinator, store, in: cluster, holdTimeout: holdTimeout, on: host.executor, .local,
            declaration: declaration)
    }

    package convenience init(_ client: Client, _ policy: Client.MemberPolicy, in cluster: String?) async throws {
        // A request that was given up could otherwise arrive after its withdrawal, and take a lock that nobody releases.
        guard policy.keepsOrder else {
            throw LockstepError(
                .invalidConfiguration,
                "Coordination needs its calls in order, which the policy `\(policy)` does not keep. Use `first`, `nearest`, `key` or `named`."
            )
        }
        let coordinator = try await client.group(Coordinator.self, Self.turns, through: policy)
        let store = try await client.group(Store.self, Self.values, through: policy)
        let timeout = client.configuration.sessionTimeout
        if let limit = try await Self.clientTerms(of: coordinator).sessionLimit, timeout > limit {
            throw LockstepError(
                .invalidConfiguration,
                """
                `sessionTimeout` is \(timeout), and coordination allows at most \(limit). Shorten it, or raise \
                `sessionLimit` on the members.
                """)
        }
        self.init(
            coordinator, store, in: cluster, holdTimeout: timeout * 4 / 5, on: nil, .linearizable,
            forgottenAfter: timeout * 2)
        client.beforeClosing(waitFor: scopes)
        // Start reading now, so that the first admission is not delayed.
        requests.beginReading()
    }

    /// Returns the terms for clients, which a member declares right after the group has begun.
    private static func clientTerms(of coordinator: Coordinator.Handle) async throws -> ClientTerms {
        let timeout = coordinator.group.usualTimeout
        let deadline = timeout.deadline
        while LocalClock.now < deadline {
            if let terms = try await coordinator.clientTerms() { return terms }
            try await LocalClock.sleep(for: .milliseconds(1))
        }
        throw LockstepError.timedOut(turns.name, after: timeout)
    }

    /// The coordinator's updates that end a hold or a wait, or empty a queue.
    private static let allowedAtMemoryLimit: Set = [
        "leave", "depart", "end", "quit", "count", "unattend", "forget", "take", "finish", "fail", "handBack",
        "forgetResult", "discard", "declare", "reclaim", "release", "resumeDueItems",
    ]
    private static let turns: GroupID = "coordination.turns"
    private static let values: GroupID = "coordination.values"
    /// The groups that implement coordination.
    package static let groups = [turns, values]

    /// True if this process's holds may have passed to another process by now.
    package var hasLostAll: Bool { scopes.isLost }

    /// True if no party holds or waits for anything, as far as this process has heard.
    package var isIdle: Bool {
        get async throws { try await coordinator.reading(.local).isIdle() }
    }

    // MARK: - Turns

    /// The way in which a request goes on after its node was excluded or out of touch.
    enum Recovery {
        /// The request is withdrawn, and made again under a new ticket.
        case askAgain
        /// The request must not count twice, so the coordinator is asked for its state first.
        case reclaim
    }

    /// Sends a request, and waits for its turn if that has not come. The wait goes on when the node joins again.
    ///
    /// - Parameters:
    ///   - send: Sends the request; returns a token if it is granted at once.
    ///   - withdraw: Takes the request back, whatever has become of it.
    func turn(
        at key: String, within timeout: Duration?, recovery: Recovery = .askAgain,
        _ send: @escaping @Sendable (Ticket) async throws -> UInt64?,
        withdraw: @escaping @Sendable (Ticket) async throws -> Void
    ) async throws -> Grant {
        let group = coordinator.group
        let limit = timeout.map { (timeout: $0, deadline: $0.deadline) }
        let askedAt = group.presentTime
        var interrupted: Ticket?
        while true {
            let exclusionCount = scopes.exclusionCount
            let (ticket, turn) = requests.open(key, as: interrupted)
            let reclaims = interrupted != nil
            var failure: (any Error)?
            do {
                let token = try await attempt(ticket, turn, within: limit) { [self] ticket in
                    try await declaration?.send()
                    guard reclaims else { return try await send(ticket) }
                    switch try await coordinator.reclaim(ticket, at: key, askedAt: askedAt) {
                    case .granted(let token): return token
                    case .waiting: return nil
                    case .gone: return try await send(ticket)
                    }
                }
                // A grant to a former incarnation is about to be taken back.
                let isOutdated = scopes.exclusionCount != exclusionCount && group.mayRejoin
                if !isOutdated { return Grant(ticket: ticket, token: token, exclusionCount: exclusionCount) }
            } catch {
                if timeout == .zero || !group.isInterruption(error) { failure = error }
            }
            do {
                if let failure { throw failure }
                try await LocalClock.sleep(for: Group<Coordinator>.interruptionPause)
                switch recovery {
                case .reclaim: interrupted = ticket
                case .askAgain:
                    // The requests of an excluded incarnation cannot be withdrawn, and end after its grace.
                    let rest = Duration.nanoseconds((limit?.deadline ?? .max) - LocalClock.now)
                    _ = try await within(rest) { await self.insist { try await withdraw(ticket) } }
                }
                if let limit, LocalClock.now >= limit.deadline {
                    throw LockstepError.timedOut(key, after: limit.timeout)
                }
            } catch {
                // The withdrawal takes its place in the order before the caller asks for anything else.
                Task.immediate { await insist { try await withdraw(ticket) } }
                // A cancelled call reports an unknown outcome, which the withdrawal settles.
                throw Task.isCancelled ? CancellationError() : group.settled(error)
            }
        }
    }

    /// The timeout of a wait, and the time on the monotonic clock at which it ends.
    private typealias Limit = (timeout: Duration, deadline: Int64)

    /// Sends a request once, and returns its token when the turn has come.
    private func attempt(
        _ ticket: Ticket, _ turn: Turn, within limit: Limit?,
        _ request: @escaping @Sendable (Ticket) async throws -> UInt64?
    ) async throws -> UInt64 {
        // A timeout of zero waits for the answer to the request, so that it can take a free turn.
        let awaitsAnswer = limit == nil || limit?.timeout == .zero
        let asking = awaitsAnswer ? nil : Task.immediate { [self] in await ask(ticket, turn, request) }
        do {
            if awaitsAnswer {
                if let token = try await request(ticket), requests.close(ticket) { return token }
                requests.noteQueued(ticket)
            }
            let token = try await token(of: turn, within: limit)
            // The turn of an interrupted request can come while it is being reclaimed, and it must not be sent again then.
            asking?.cancel()
            return token
        } catch {
            requests.close(ticket)
            asking?.cancel()
            await asking?.value
            throw error
        }
    }

    /// Sends a request that has a timeout. The turn ends with the request's token or error.
    private func ask(_ ticket: Ticket, _ turn: Turn, _ request: (Ticket) async throws -> UInt64?) async {
        do {
            if let token = try await request(ticket), requests.close(ticket) { return turn.end(.success(token)) }
            requests.noteQueued(ticket)
        } catch {
            turn.end(.failure(error))
        }
    }

    private func token(of turn: Turn, within limit: Limit?) async throws -> UInt64 {
        guard let limit else { return try await turn.token() }
        let alarm = Task {
            try await LocalClock.sleep(for: .nanoseconds(max(0, limit.deadline - LocalClock.now)))
            turn.end(.failure(LockstepError.timedOut(turn.key, after: limit.timeout)))
        }
        defer { alarm.cancel() }
        return try await turn.token()
    }

    /// Retries `body` until it succeeds. Returns false if this process is out of the cluster, and so holds nothing.
    @discardableResult
    private func insist(_ body: @Sendable () async throws -> Void) async -> Bool {
        while true {
            do {
                try await body()
                return true
            } catch let error as LockstepError where !isWorthRepeating(after: error) {
                return false
            } catch {
                if let forgottenAfter, coordinator.group.timeSinceLeaseExpired >= forgottenAfter {
                    // Without a majority the group keeps sessions for as long. Unreleased holds end with the session.
                    coordinator.group.abandonSession()
                    return false
                }
                // This runs in a task that nothing cancels, so the pause cannot fail.
                try? await LocalClock.sleep(for: Self.retryPause)
            }
        }
    }

    private func isWorthRepeating(after error: LockstepError) -> Bool {
        let isClient = forgottenAfter != nil
        if isClient { return error.isTransient || error.maySucceedElsewhere }
        // A member that is excluded, or has no replica, holds nothing.
        return error.isTransient && !error.isMemberOut && error.code != .notReplica && !coordinator.group.hasLeft
    }

    /// Releases a hold, even if the task is cancelled. Returns false if the hold was already lost, because this process
    /// is out of the cluster or was cut off for too long. The request then continues in the background.
    @discardableResult
    func giveBack(_ body: @escaping @Sendable () async throws -> Void) async -> Bool {
        // One attempt is usually enough, and needs no task of its own. After any error, `insist` decides.
        if coordinator.group.timeSinceLeaseExpired == .zero, (try? await body()) != nil { return true }
        return await Task.immediate { [self] in
            let (outcomes, outcome) = AsyncStream.makeStream(of: Bool.self)
            Task.immediate { outcome.yield(await insist(body)) }
            let watch = Task {
                try await scopes.waitUntilLost()
                outcome.yield(false)
            }
            defer { watch.cancel() }
            return await outcomes.first { _ in true } ?? false
        }.value
    }

    /// Ends the holds of this process before its node leaves.
    package func prepareToLeave() async { await scopes.prepareToLeave() }
}

/// The coordination of a node, and the options with which it has begun.
private struct StartedCoordination: LeaveAware {
    let coordination: Coordination
    let options: Coordination.Options

    func prepareToLeave() async { await coordination.prepareToLeave() }
}

extension Node {
    /// Returns the coordination primitives that members share by name. Every member calls this once, when it starts.
    ///
    /// - Parameter options: The options; nil for those of the first call on this node, or for the defaults in that first call.
    /// - Throws: `LockstepError` with `invalidConfiguration` if coordination has begun on this node with other options.
    public func coordination(_ options: Coordination.Options? = nil) async throws -> Coordination {
        let started = try await nodeLocal { node in
            let options = options ?? Coordination.Options()
            return StartedCoordination(coordination: try await Coordination(node, options), options: options)
        }
        guard options == nil || options == started.options else {
            throw LockstepError(
                .invalidConfiguration,
                "Coordination has begun on this node with other options. Pass the options in the first call of `coordination`, before any call of `lock`."
            )
        }
        return started.coordination
    }

    /// The lock of a name: see ``Coordination/lock(_:)``.
    public func lock(_ name: String) async throws -> Coordination.Lock { try await coordination().lock(name) }
}

extension Client {
    /// Returns the cluster's coordination primitives for this client: members and clients wait for the same locks. The
    /// members must have called ``Lockstep/Node/coordination(_:)``.
    ///
    /// ```swift
    /// let coordination = try await client.coordination()
    /// try await coordination.lock("runway-3").withLock { token in try await land(token) }
    /// ```
    ///
    /// Call this once and keep the result. A session ends, and frees its holds,
    /// when the client closes or has been silent for `ClientConfiguration.sessionTimeout`, measured on one member's
    /// monotonic clock. A client that is out of touch gives up its holds after four fifths of that time on its own
    /// clock; the last fifth allows for a difference in clock rates. Its waits and
    /// campaigns then continue in a new session, as those of a member do that joins again.
    ///
    /// - Parameter policy: Which member is called. It must keep calls in order, which `random` and `roundRobin` do not.
    /// - Throws: `LockstepError`: `groupNotHosted` if no member shares anything, or `invalidConfiguration` for such a policy or
    ///   if the session is longer than ``Coordination/Options/sessionLimit``.
    public func coordination(through policy: Client.MemberPolicy = .first) async throws -> Coordination {
        try await Coordination(self, policy, in: configuration.cluster)
    }
}
