@_spi(Services) import Lockstep
import Synchronization

/// The requests of this process that wait for their turn. The first request starts a reader of the coordinator's
/// changes.
///
/// The reader may miss changes, for example while a client moves to a member that has just started. The coordinator is
/// then asked for the state of each request, so that a request keeps its place in the queue.
final class PendingRequests: Sendable {
    private let coordinator: Coordinator.Handle
    private let executor: (any TaskExecutor)?
    private let whenOut: @Sendable () -> Void
    private let client = localRandomNumber()
    private let state = Mutex(State())

    fileprivate struct State {
        var turns: [UInt64: Turn] = [:]
        var ticketsEver: UInt64 = 0
        var isReading = false
        /// The requests that the coordinator has not answered yet. A query might not find them.
        var unanswered: Set<UInt64> = []
        /// The requests whose grants may be among missed changes.
        var inDoubt: Set<UInt64> = []
        var isChecking = false
    }

    /// Calls `whenOut` each time that an incarnation of this node is out of its cluster, or a client has lost its session.
    ///
    /// - Parameters:
    ///   - coordinator: A handle whose queries see every change that is published to this process.
    ///   - executor: The executor on which published changes are read.
    init(_ coordinator: Coordinator.Handle, on executor: (any TaskExecutor)?, whenOut: @escaping @Sendable () -> Void) {
        self.coordinator = coordinator
        self.executor = executor
        self.whenOut = whenOut
    }

    /// Opens a request, before it is sent.
    ///
    /// - Parameter former: The ticket of an interrupted request to go on with; nil for a new ticket.
    func open(_ key: String, as former: Ticket? = nil) -> (ticket: Ticket, turn: Turn) {
        let turn = Turn(key)
        let ticket = state.withLock { state in
            let ticket = former ?? state.nextTicket(of: client)
            state.turns[ticket.number] = turn
            state.unanswered.insert(ticket.number)
            return ticket
        }
        beginReading()
        return (ticket, turn)
    }

    /// Starts reading the coordinator's changes, unless already started.
    func beginReading() {
        let changes = state.withLock { state -> Changes<Coordinator.Change>? in
            defer { state.isReading = true }
            return state.isReading ? nil : coordinator.group.changesInThisIncarnation
        }
        guard let changes else { return }
        // The task must not retain the requests: a client that is no longer referenced ends its session.
        Task(executorPreference: executor) { [weak self] in
            do {
                for try await news in changes { self?.take(news) }
            } catch {
                self?.endReading(because: error)
            }
        }
    }

    /// Closes a request that no task awaits any more. Returns false if it has already ended.
    @discardableResult
    func close(_ ticket: Ticket) -> Bool { state.withLock { $0.remove(ticket.number) } != nil }

    /// Notes that the coordinator has answered a request, which has to wait.
    func noteQueued(_ ticket: Ticket) { beginChecking { $0.unanswered.remove(ticket.number) } }

    private func take(_ news: Changes<Coordinator.Change>.Element) {
        switch news {
        case .change(.admitted(let tickets, let token), _): end(tickets) { _ in .success(token) }
        case .change(.broken(let tickets), _): end(tickets) { .failure(LockstepError.broken($0.key)) }
        case .change(.leads, _): break
        case .lagged: beginChecking { $0.inDoubt = Set($0.turns.keys) }
        }
    }

    /// Fails all requests, because this incarnation is out of the cluster or the client has no session.
    private func endReading(because error: any Error) {
        // This comes first, so that it cannot cancel a scope that the next reader has admitted.
        whenOut()
        state.withLock { $0.isReading = false }
        endAll(because: error)
    }

    private func end(_ tickets: [Ticket], _ outcome: (Turn) -> Result<UInt64, any Error>) {
        for ticket in tickets where ticket.client == client {
            // A request that has timed out or was cancelled is closed already, and its withdrawal gives the grant back.
            guard let turn = state.withLock({ $0.remove(ticket.number) }) else { continue }
            turn.end(outcome(turn))
        }
    }

    private func endAll(because error: any Error) {
        let turns = state.withLock { state in
            defer {
                state.turns = [:]
                state.unanswered = []
                state.inDoubt = []
            }
            return state.turns
        }
        for (_, turn) in turns.sorted(by: { $0.key < $1.key }) { turn.end(.failure(error)) }
    }

    // MARK: - Missed changes

    /// Changes the state, and starts the task that checks the requests in doubt, unless it runs or has nothing to do.
    private func beginChecking(after change: (inout State) -> Void) {
        let begins = state.withLock { state in
            change(&state)
            guard !state.isChecking, !state.inDoubt.isEmpty else { return false }
            state.isChecking = true
            return true
        }
        guard begins else { return }
        Task(executorPreference: executor) { [self] in
            while let (number, key) = state.withLock({ $0.takeInDoubt() }) {
                await check(Ticket(client: client, number: number), at: key)
            }
        }
    }

    private func check(_ ticket: Ticket, at key: String) async {
        // A query that fails for any reason is asked again below.
        switch try? await coordinator.state(of: ticket, at: key) {
        case .waiting: break
        case .granted(let token): end([ticket]) { _ in .success(token) }
        case .gone: end([ticket]) { _ in .failure(LockstepError.missed(key)) }
        case nil:
            // If no answer can come any more, the reader of the changes ends all requests. Nothing cancels this task or its pause.
            try? await LocalClock.sleep(for: Coordination.retryPause)
            state.withLock { if $0.turns[ticket.number] != nil { $0.inDoubt.insert(ticket.number) } }
        }
    }
}

extension PendingRequests.State {
    fileprivate mutating func remove(_ number: UInt64) -> Turn? {
        unanswered.remove(number)
        inDoubt.remove(number)
        return turns.removeValue(forKey: number)
    }

    /// Takes the oldest request in doubt that can be checked. Without one, the checking ends.
    fileprivate mutating func takeInDoubt() -> (number: UInt64, key: String)? {
        guard let number = inDoubt.subtracting(unanswered).min(), let turn = turns[number] else {
            isChecking = false
            return nil
        }
        inDoubt.remove(number)
        return (number, turn.key)
    }

    fileprivate mutating func nextTicket(of client: UInt64) -> Ticket {
        ticketsEver += 1
        return Ticket(client: client, number: ticketsEver)
    }
}
