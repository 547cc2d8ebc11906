import Dispatch
import Glibc
import Lockstep
import Synchronization

/// The state of a caller, a worker or a launcher. It does no input or output, so a simulation can run it.
protocol Role: Sendable {
    var hello: Hello { get }
    /// The packets for the dispatcher that has last welcomed this client.
    var outbox: [Packet] { get set }
    /// True if a thread that waits has something to take.
    var hasNews: Bool { get }

    /// Handles a message of the dispatcher, of which the first is `welcome`.
    mutating func receive(_ packet: Packet, at time: Int64)
    /// Returns a further packet, now that the connection has sent all earlier packets.
    mutating func takeDeferredPacket(at time: Int64) -> Packet?
    /// Notes that the connection has ended.
    mutating func disconnect()
    /// - Parameter obstacle: The reason why the client has no dispatcher; nil if it has one.
    mutating func tick(at time: Int64, obstacle: String?)
}

extension Role {
    func takeDeferredPacket(at time: Int64) -> Packet? { nil }
}

/// Runs the ticks of all clients. It is a thread of its own, so that busy tasks cannot make a worker seem dead.
private let ticker = DispatchQueue(label: "lockstep-ticker")

/// A client's connection with whichever member is the dispatcher.
///
/// The thread that waits for news reads the socket itself, and a thread that has a message sends it itself. So a request or a batch
/// wakes no other thread.
final class Uplink<Party: Role>: Sendable {
    /// `@unchecked Sendable`: only the mutex reaches the links.
    private struct State: @unchecked Sendable {
        var role: Party
        let links: Links
        var peer: Peer?
        /// The places that are still to be tried before the next tick.
        var untried: [ChannelAddress] = []
        /// The number of redirections since the last tick, which members with different views could repeat for ever.
        var redirections = 0
        var isOpen = false
        var isOnDispatchersHost = true
        var obstacle: String? = noDispatcher
        var end: (any Error)?
    }

    private static var noDispatcher: String {
        "No member that hosts pipelines can be reached. Start `lockstep serve` or `lockstep store`, or call `hostPipelines` on a member."
    }

    /// A descriptor that is readable when ``wait(until:_:)`` has work.
    let descriptor: Int32
    private let client: Client
    private let state: Mutex<State>
    private nonisolated(unsafe) let timer = DispatchSource.makeTimerSource(queue: ticker)

    init(_ role: Party, of client: Client) throws {
        let links = Links(try Channels(client.channelCredentials()))
        self.client = client
        descriptor = links.channels.descriptor
        state = Mutex(State(role: role, links: links))
        timer.schedule(deadline: .now(), repeating: .nanoseconds(Int(Pace.tickNanoseconds)))
        timer.setEventHandler { [weak self] in self?.tick() }
        timer.activate()
    }

    deinit { timer.cancel() }

    /// Ends the connection. Every wait then throws `error`.
    func close(with error: any Error = CancellationError()) {
        state.withLock { state in
            end(&state, with: error)
            state.links.channels.wake.wake()
        }
    }

    /// Changes the role's state, and sends its packets.
    func update<Result: Sendable>(_ body: (inout Party, _ isOnDispatchersHost: Bool) -> Result) -> Result {
        state.withLock { state in
            let result = body(&state.role, state.isOnDispatchersHost)
            flush(&state)
            return result
        }
    }

    /// Serves the connection until `take` returns something. Returns nil at the deadline.
    func wait<News: Sendable>(until deadline: Int64, _ take: (inout Party) -> News?) throws -> News? {
        var mustSleep = state.withLock { !$0.role.hasNews && $0.end == nil }
        while true {
            if mustSleep, case let rest = deadline - min(deadline, now()), rest > 0 {
                var entry = pollfd(reading: descriptor)
                poll(&entry, 1, Int32(min(rest / 1_000_000 + 1, 3_600_000)))
            }
            let news = try state.withLock { state in
                serve(&state)
                defer { flush(&state) }
                if let news = take(&state.role) { return Optional(news) }
                if let error = state.end { throw error }
                return nil
            }
            if news != nil || now() >= deadline { return news }
            mustSleep = true
        }
    }

    /// Waits on a thread of `queue`. Cancelling the task closes the connection.
    func wait<News: Sendable>(on queue: DispatchQueue, _ body: @escaping @Sendable () throws -> News?) async throws
        -> News
    {
        try await withTaskCancellationHandler {
            try await withCheckedThrowingContinuation { continuation in
                queue.async { continuation.resume(with: Result { try body() ?? { throw CancellationError() }() }) }
            }
        } onCancel: {
            close()
        }
    }

    // MARK: - The connection

    private func tick() {
        state.withLock { state in
            guard state.end == nil else { return }
            serve(&state)
            _ = state.links.tick(pings: { [isOpen = state.isOpen] _ in isOpen })
            serve(&state)
            state.redirections = 0
            if let addresses = client.channelAddresses {
                if state.peer == nil, state.end == nil {
                    state.untried = addresses
                    connect(&state)
                }
            } else {
                end(&state, with: LockstepError(.clientClosed, "The client is closed. Connect a new client."))
            }
            state.role.tick(at: now(), obstacle: state.obstacle)
            flush(&state)
        }
    }

    private func connect(_ state: inout State) {
        while state.peer == nil, !state.untried.isEmpty {
            state.peer = state.links.open(to: state.untried.removeFirst())
        }
    }

    private func disconnect(_ state: inout State) {
        state.peer.take().map(state.links.close)
        state.role.disconnect()
        state.isOpen = false
        state.role.outbox = []
        state.obstacle = Self.noDispatcher
    }

    private func end(_ state: inout State, with error: any Error) {
        disconnect(&state)
        state.end = state.end ?? error
        state.untried = []
        timer.cancel()
    }

    private func serve(_ state: inout State) {
        for (peer, event) in state.links.takeEvents(waitingUntil: 0) where peer == state.peer {
            switch event {
            case .opened:
                state.isOnDispatchersHost = state.links.channels.isOnThisHost(peer)
                state.isOpen = true
                state.links.send(Packet(.hello(state.role.hello)), to: peer)
                state.obstacle =
                    "No worker has announced a pipeline of that name. Check the name, and start its workers."
            case .closed(let flaw):
                // The member that has just ended a working connection is the least likely to be the dispatcher.
                if state.obstacle == nil { state.untried = client.channelAddresses?.reversed() ?? [] }
                disconnect(&state)
                state.obstacle = flaw ?? state.obstacle
                connect(&state)
            case .packet(let packet): receive(packet, &state)
            }
        }
    }

    private func receive(_ packet: Packet, _ state: inout State) {
        switch packet.message {
        case .refusal(let error): end(&state, with: error)
        case .redirect(let address):
            disconnect(&state)
            state.redirections += 1
            if let address, state.redirections <= 2 { state.untried.insert(address, at: 0) }
            connect(&state)
        default:
            state.obstacle = nil
            state.role.receive(packet, at: now())
        }
    }

    private func flush(_ state: inout State) {
        for packet in exchange(&state.role.outbox, with: []) {
            if let peer = state.peer { state.links.send(packet, to: peer) }
        }
        while let peer = state.peer, state.links.hasSentAll(to: peer),
            let packet = state.role.takeDeferredPacket(at: now())
        {
            state.links.send(packet, to: peer)
        }
        if state.role.hasNews || state.end != nil { state.links.channels.wake.wake() }
    }
}
