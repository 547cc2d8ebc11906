import Dispatch
import Glibc
import Lockstep
import Synchronization

/// Runs the ticks of all clients. It is a thread of its own, so that busy tasks cannot make a worker seem dead.
private let ticker = DispatchQueue(label: "lockstep-ticker")

/// A client's connection with the member that is the dispatcher at present.
///
/// The thread that waits for news reads the socket itself, and a thread that has a message sends it itself. So a request or a batch
/// wakes no other thread.
final class DispatcherConnection<Role: ClientRole>: Sendable {
    private enum Phase {
        case disconnected
        case connecting(Peer)
        /// The client has sent its greeting.
        case open(Peer)
        /// The client never connects again, and every wait throws the error.
        case ended(any Error)
    }

    /// `@unchecked Sendable`: only the mutex reaches the links.
    private struct State: @unchecked Sendable {
        var role: Role
        let links: Links
        var phase = Phase.disconnected
        /// The members that are still to be tried before the next tick.
        var untried: [ChannelAddress] = []
        /// The number of redirections since the last tick.
        var redirections = 0
        var isOnDispatchersHost = true
        /// The reason why no dispatcher serves the client, in sentences; nil while a dispatcher does.
        var problem: String? = noDispatcher

        var peer: Peer? {
            switch phase {
            case .connecting(let peer), .open(let peer): peer
            case .disconnected, .ended: nil
            }
        }

        var isOpen: Bool { if case .open = phase { true } else { false } }

        var hasEnded: Bool { if case .ended = phase { true } else { false } }
    }

    /// The most redirections that are followed in one tick. Members with different views could name each other for ever.
    private static var redirectionsMax: Int { 2 }
    /// The longest single sleep, an hour, so that the timeout of `poll` fits into 32 bits.
    private static var sleepMillisecondsMax: Int64 { 3_600_000 }

    private static var noDispatcher: String {
        "No member that hosts pipelines can be reached. Start `lockstep serve` or `lockstep store`, or call `hostPipelines` on a member."
    }

    private static var notAnnounced: String {
        "No worker has announced a pipeline of that name and with these parameters. Check the name, and start its workers."
    }

    /// A descriptor that is readable when ``wait(until:_:)`` has work.
    let descriptor: Int32
    private let client: Client
    private let state: Mutex<State>
    private nonisolated(unsafe) let timer = DispatchSource.makeTimerSource(queue: ticker)

    init(_ role: Role, of client: Client) throws {
        let links = Links(try Channels(client.channelCredentials()))
        self.client = client
        descriptor = links.channels.descriptor
        state = Mutex(State(role: role, links: links))
        timer.schedule(deadline: .now(), repeating: .nanoseconds(Int(Pace.tickNanoseconds)))
        timer.setEventHandler { [weak self] in self?.tick() }
        timer.activate()
    }

    deinit { timer.cancel() }

    /// Ends the connection. Every wait then throws `CancellationError`.
    func close() {
        state.withLock { state in
            end(&state, with: CancellationError())
            state.links.channels.wake.wake()
        }
    }

    /// Changes the role's state, and sends the role's packets.
    func update<Result: Sendable>(_ body: (inout Role, _ isOnDispatchersHost: Bool) -> Result) -> Result {
        state.withLock { state in
            let result = body(&state.role, state.isOnDispatchersHost)
            flush(&state)
            return result
        }
    }

    /// Serves the connection until `take` returns something. Returns nil at the deadline.
    func wait<News: Sendable>(until deadline: Int64, _ take: (inout Role) -> News?) throws -> News? {
        var mustSleep = state.withLock { !$0.role.hasNews && !$0.hasEnded }
        while true {
            if mustSleep { sleepUntilReadable(deadline: deadline) }
            let news: News? = try state.withLock { state in
                serve(&state)
                defer { flush(&state) }
                if let news = take(&state.role) { return news }
                if case .ended(let error) = state.phase { throw error }
                return nil
            }
            if news != nil || LocalClock.now >= deadline { return news }
            mustSleep = true
        }
    }

    private func sleepUntilReadable(deadline: Int64) {
        let nanoseconds = deadline - min(deadline, LocalClock.now)
        guard nanoseconds > 0 else { return }
        let milliseconds = min(nanoseconds / 1_000_000 + 1, Self.sleepMillisecondsMax)
        var entry = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
        poll(&entry, 1, Int32(milliseconds))
    }

    /// Runs a blocking wait on a thread of `queue`. Cancelling the task closes the connection.
    func wait<News: Sendable>(on queue: DispatchQueue, _ body: @escaping @Sendable () throws -> News?) async throws
        -> News
    {
        try await withTaskCancellationHandler {
            try await withCheckedThrowingContinuation { continuation in
                queue.async {
                    do {
                        guard let news = try body() else { throw CancellationError() }
                        continuation.resume(returning: news)
                    } catch {
                        continuation.resume(throwing: error)
                    }
                }
            }
        } onCancel: {
            close()
        }
    }

    // MARK: - The connection

    private func tick() {
        state.withLock { state in
            guard !state.hasEnded else { return }
            serve(&state)
            _ = state.links.tick(pings: { [isOpen = state.isOpen] _ in isOpen })
            serve(&state)
            state.redirections = 0
            if let addresses = client.channelAddresses {
                if case .disconnected = state.phase {
                    state.untried = addresses
                    connect(&state)
                }
            } else {
                end(&state, with: LockstepError(.clientClosed, "The client is closed. Connect a new client."))
            }
            state.role.tick(at: LocalClock.now, problem: state.problem)
            flush(&state)
        }
    }

    /// Begins to connect to the first untried member that has a usable address.
    private func connect(_ state: inout State) {
        while case .disconnected = state.phase, !state.untried.isEmpty {
            if let peer = state.links.open(to: state.untried.removeFirst()) { state.phase = .connecting(peer) }
        }
    }

    private func disconnect(_ state: inout State) {
        if let peer = state.peer {
            state.links.close(peer)
            state.phase = .disconnected
        }
        state.role.disconnect()
        state.role.outbox = []
        state.problem = Self.noDispatcher
    }

    /// Ends the connection for good. If it has ended before, the first error stays.
    private func end(_ state: inout State, with error: any Error) {
        disconnect(&state)
        if !state.hasEnded { state.phase = .ended(error) }
        state.untried = []
        timer.cancel()
    }

    /// Handles the events that have arrived, without waiting for more.
    private func serve(_ state: inout State) {
        for (peer, event) in state.links.takeEvents(waitingUntil: 0) where peer == state.peer {
            switch event {
            case .opened:
                state.isOnDispatchersHost = state.links.channels.isOnThisHost(peer)
                state.phase = .open(peer)
                state.links.send(Packet(.hello(state.role.hello)), to: peer)
                state.problem = Self.notAnnounced
            case .closed(let problem):
                // The member that has just ended a working connection is the least likely to be the dispatcher.
                let wasWorking = state.problem == nil
                if wasWorking { state.untried = client.channelAddresses?.reversed() ?? [] }
                disconnect(&state)
                if let problem { state.problem = problem }
                connect(&state)
            case .packet(let packet):
                receive(packet, &state)
            }
        }
    }

    private func receive(_ packet: Packet, _ state: inout State) {
        switch packet.message {
        case .refusal(let error):
            end(&state, with: error)
        case .redirect(let address):
            disconnect(&state)
            state.redirections += 1
            if let address, state.redirections <= Self.redirectionsMax { state.untried.insert(address, at: 0) }
            connect(&state)
        default:
            state.problem = nil
            state.role.receive(packet, at: LocalClock.now)
        }
    }

    /// Sends the role's packets, and wakes the waiting thread if that thread has something to take.
    private func flush(_ state: inout State) {
        let packets = exchange(&state.role.outbox, with: [])
        if let peer = state.peer {
            for packet in packets { state.links.send(packet, to: peer) }
            while state.links.hasSentAll(to: peer), let packet = state.role.takeDeferredPacket(at: LocalClock.now) {
                state.links.send(packet, to: peer)
            }
        }
        if state.role.hasNews || state.hasEnded { state.links.channels.wake.wake() }
    }
}
