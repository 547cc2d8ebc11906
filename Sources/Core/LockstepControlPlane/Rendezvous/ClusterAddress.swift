import Synchronization

/// A node's hold on the address of a cluster of one host.
final class ClusterAddress: Sendable {
    private enum State {
        case free
        /// The node keeps the address taken, but does not answer there.
        case held(LocalListener)
        case answered(OrderQueue<Registrar.Order>, BlockingThread)
    }

    private let request: RendezvousRequest
    private let state = Mutex(State.free)

    init(_ request: RendezvousRequest) { self.request = request }

    /// Holds the copy of the address that came with a proposal or from a running cluster. The registrar holds the
    /// address already. Returns false if there is nothing to hold.
    func hold(_ copy: Descriptor?) -> Bool {
        guard let listener = copy.map({ LocalListener($0) }) else { return false }
        state.withLock { state in
            if case .answered = state { return }
            state = .held(listener)
        }
        return true
    }

    /// Releases a proposal's copy of the address. A registrar keeps gathering.
    func release() {
        state.withLock { state in
            if case .held = state { state = .free }
        }
    }

    /// Becomes the registrar of a cluster that is to be gathered. Returns false if another node is faster.
    func gather() throws(RendezvousError) -> Bool {
        giveUp()
        guard let listener = try LocalListener(at: request.place) else { return false }
        try state.withLock { state throws(RendezvousError) in state = try answer(at: listener) }
        return true
    }

    private func answer(
        at listener: LocalListener, with running: RunningCluster? = nil
    ) throws(RendezvousError) -> State {
        let registrar = try Registrar(at: listener, for: request, running: running)
        return .answered(registrar.sockets.orders, try registrar.start(thread: "registrar"))
    }

    /// Answers for a cluster that this node is in.
    func answer(with cluster: RunningCluster) throws(RendezvousError) {
        try state.withLock { state throws(RendezvousError) in
            switch state {
            case .free: break
            case .held(let listener): state = try answer(at: listener, with: cluster)
            case .answered(let orders, _): orders.give(.answer(cluster))
            }
        }
    }

    /// Releases the address, and waits for the end of the registrar.
    func giveUp() {
        let former = state.withLock { state in
            defer { state = .free }
            return state
        }
        guard case .answered(let orders, let thread) = former else { return }
        orders.give(.stop)
        thread.finish()
    }
}
