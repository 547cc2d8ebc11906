import Glibc
import Lockstep

/// The loop with which one incarnation of a member accepts workers and callers. It runs the ``Dispatcher`` while the member is the
/// oldest replica of the board and has a majority, and otherwise names that replica.
final class DispatcherLoop {
    /// The most bytes of a pipeline's arguments, and of its waiting results, that the dispatcher holds.
    private static let loadBytesMax = 1 << 30
    /// The most buffers among those values. A process with few descriptors allows a quarter of its descriptors.
    private static let loadBuffersMax = 8192
    /// The time without a majority after which a member stops being the dispatcher. A short failure then moves no clients.
    private static let leaseGrace = Duration.seconds(1)
    /// The ticks that a dispatcher without peers sleeps. It only has to notice that the board has an outdated report.
    private static let idleTicks: Int64 = 10
    private static let reportNanoseconds: Int64 = 1_000_000_000

    private let links: Links
    private let board: Group<PipelineBoard>
    private let reporter: Reporter
    private let dispatcher: Dispatcher
    private var tickedAt = LocalClock.now
    private var reportedAt = LocalClock.now

    /// Starts the loop on a thread of its own.
    static func start(on node: Node, _ board: PipelineBoard.Handle) throws -> LinkThread {
        let reporter = Reporter { try await board.report($0) }
        nonisolated(unsafe) let loop = DispatcherLoop(Links(try node.acceptChannels()), board.group, reporter)
        return try LinkThread("lockstep-route", waking: loop.links.channels.wake) { loop.turn() }
    }

    private init(_ links: Links, _ board: Group<PipelineBoard>, _ reporter: Reporter) {
        self.links = links
        self.board = board
        self.reporter = reporter
        let descriptors = max(sysconf(Int32(_SC_OPEN_MAX)), 64)
        dispatcher = Dispatcher(
            loadMax: Route.Load(bytes: Self.loadBytesMax, buffers: min(descriptors / 4, Self.loadBuffersMax)))
    }

    /// The member that is the dispatcher; nil if this member has no majority.
    private var appointed: ChannelAddress? {
        board.timeSinceLeaseExpired < Self.leaseGrace ? board.members.first?.channelAddress : nil
    }

    /// Waits for events or for the next deadline, runs the dispatcher, and sends its packets.
    private func turn() {
        let nextTick = tickedAt + Pace.tickNanoseconds * (dispatcher.connected.isEmpty ? Self.idleTicks : 1)
        let events = links.takeEvents(waitingUntil: min(dispatcher.deadline, nextTick))
        let time = LocalClock.now
        for (peer, event) in events {
            switch event {
            case .packet(let packet): receive(packet, from: peer, at: time)
            case .closed: dispatcher.remove(peer, at: time)
            case .opened: break
            }
        }
        if time >= tickedAt + Pace.tickNanoseconds { tick(at: time) }
        dispatcher.advance(to: time)
        for (peer, packet) in dispatcher.outbox.takePackets() { links.send(packet, to: peer) }
        for peer in exchange(&dispatcher.outbox.closings, with: []) { links.close(peer) }
    }

    /// Passes a packet to the dispatcher, or redirects a new client if another member is the dispatcher.
    private func receive(_ packet: Packet, from peer: Peer, at time: Int64) {
        if case .hello = packet.message {
            let appointed = appointed
            guard isThisMember(appointed) else { return links.send(Packet(.redirect(appointed)), to: peer) }
        }
        dispatcher.receive(packet, from: peer, at: time)
    }

    private func isThisMember(_ address: ChannelAddress?) -> Bool { address?.id == links.channels.address?.id }

    private func tick(at time: Int64) {
        tickedAt = time
        for peer in links.tick(silentTicksMax: dispatcher.silentTicksMax) {
            dispatcher.remove(peer, at: time)
        }
        guard isThisMember(appointed) else {
            dispatcher.outbox.closings += dispatcher.connected
            reporter.forget()
            return
        }
        dispatcher.tick(at: time)
        guard time >= reportedAt + Self.reportNanoseconds else { return }
        let seconds = Double(time - reportedAt) / 1e9
        reportedAt = time
        let statuses = dispatcher.deployments.values.compactMap { $0.serving?.takeStatus(seconds: seconds) }.sorted {
            $0.name < $1.name
        }
        reporter.offer(statuses)
    }
}
