import Synchronization

/// A node's calls to the seeds, from its start to the end of its membership, as its other threads see them.
package final class SeedCalls: Sendable {
    /// The state of the ``Discovery`` after its last step.
    package struct News {
        var stage = DiscoveryStage.searching(isQuiet: false, canGather: false, present: [])
        var progress: JoinProgress?
        /// The reason why some seed and this node cannot talk.
        var error: RendezvousError?
        /// True if too many seeds have such a reason for this node to join.
        var isRefused = false
        /// The event that has ended the search.
        var outcome: Discovery.Event?
        /// True if the cluster that this node asks for admission has no majority any more.
        package var isAbandoned = false
        var departure: Discovery.Departure?
        package var steadyContacts: Set<UInt64> = []

        mutating func note(_ event: Discovery.Event) {
            if case .leave(let reason) = event { return departure = departure ?? reason }
            if outcome == nil { outcome = event } else if event == .startOver { isAbandoned = true }
        }
    }

    private final class Board: Sendable {
        struct State {
            var news = News()
            var onDeparture: (@Sendable (Discovery.Departure) -> Void)?
        }

        let state = Mutex(State())
    }

    private let board = Board()
    private let orders: OrderQueue<SeedLoop.Order>
    private let thread: BlockingThread

    /// Starts calling the seeds, and answering other nodes.
    ///
    /// - Parameter wake: Called on the loop's thread when ``news`` may have changed.
    init(
        _ request: RendezvousRequest, _ network: NodeNetwork, own: MeshNode, wake: @escaping @Sendable () -> Void
    ) throws(RendezvousError) {
        let loop = try SeedLoop(request, network, own: own) { [board] news in
            let onDeparture = board.state.withLock { state in
                state.news = news
                return news.departure == nil ? nil : state.onDeparture.take()
            }
            if let departure = news.departure { onDeparture?(departure) }
            wake()
        }
        orders = loop.sockets.orders
        thread = try loop.start(thread: "lockstep-seeds")
        network.endpoint.visitors.setOpen(true)
    }

    deinit { stop() }

    package var news: News { board.state.withLock { $0.news } }

    package func tell(_ order: SeedLoop.Order) { orders.give(order) }

    /// Calls `body` once, on the loop's thread, when this member has to leave its view.
    package func onDeparture(_ body: @escaping @Sendable (Discovery.Departure) -> Void) {
        board.state.withLock { $0.onDeparture = body }
    }

    /// Ends the connections, and waits for the end of the thread.
    func stop() {
        orders.give(.stop)
        thread.finish()
        let former = board.state.withLock { $0.onDeparture.take() }
        // The closure's captures are released outside the lock.
        _ = consume former
    }
}
