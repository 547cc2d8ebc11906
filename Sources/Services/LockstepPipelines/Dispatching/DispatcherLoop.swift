import Glibc
import Lockstep

/// The loop with which one incarnation of a member accepts workers and callers. It runs the ``Dispatcher`` while the member is the
/// oldest replica of the board and has a majority, and otherwise names that replica.
final class DispatcherLoop {
    private let links: Links
    private let board: Group<PipelineBoard>
    private let reporter: Reporter
    private let dispatcher: Dispatcher
    private var (tickedAt, reportedAt) = (now(), now())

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
        dispatcher = Dispatcher(loadMax: Route.Load(bytes: 1 << 30, buffers: min(descriptors / 4, 8192)))
    }

    /// The member that is the dispatcher; nil if this member has no majority.
    private var appointed: ChannelAddress? {
        board.timeSinceLeaseExpired < .seconds(1) ? board.members.first?.channelAddress : nil
    }

    private func turn() {
        // Without peers the thread only has to notice that the board has an outdated report.
        let tick = tickedAt + Pace.tickNanoseconds * (dispatcher.connected.isEmpty ? 10 : 1)
        let events = links.takeEvents(waitingUntil: min(dispatcher.deadline, tick))
        let time = now()
        for (peer, event) in events {
            switch event {
            case .packet(let packet):
                if case .hello = packet.message, case let appointed = appointed,
                    appointed?.id != links.channels.address?.id
                {
                    links.send(Packet(.redirect(appointed)), to: peer)
                } else {
                    dispatcher.receive(packet, from: peer, at: time)
                }
            case .closed: dispatcher.remove(peer, at: time)
            case .opened: break
            }
        }
        if time >= tickedAt + Pace.tickNanoseconds { self.tick(at: time) }
        dispatcher.advance(to: time)
        for (peer, packet) in dispatcher.outbox.takePackets() { links.send(packet, to: peer) }
        for peer in exchange(&dispatcher.outbox.closings, with: []) { links.close(peer) }
    }

    private func tick(at time: Int64) {
        tickedAt = time
        for peer in links.tick(silentTicksMax: dispatcher.silentTicksMax) {
            dispatcher.remove(peer, at: time)
        }
        guard appointed?.id == links.channels.address?.id else {
            dispatcher.outbox.closings += dispatcher.connected
            reporter.forget()
            return
        }
        dispatcher.tick(at: time)
        guard time >= reportedAt + 1_000_000_000 else { return }
        let seconds = Double(time - exchange(&reportedAt, with: time)) / 1e9
        let statuses = dispatcher.routes.values.map { $0.takeStatus(seconds: seconds) }.sorted { $0.name < $1.name }
        reporter.offer(statuses)
    }
}
