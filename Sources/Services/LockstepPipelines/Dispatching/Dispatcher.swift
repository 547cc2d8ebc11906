import Lockstep

/// The state of the member that routes all requests. It does no input or output, so a simulation can run it.
///
/// None of the state is replicated. When the dispatcher is gone, workers announce their graphs to the next one, and callers send
/// their unanswered requests again.
final class Dispatcher {
    private enum Role {
        /// A caller has no route until a worker or a launcher has announced its pipeline.
        case caller(pipeline: String, encoding: String, Route?)
        case worker(Route, stage: Int, Pool.Worker)
        case launcher(Launcher)
        /// A worker that its launcher is about to kill. If its connection were closed, it would come back and take a batch.
        case dismissed(until: Int64)

        var route: Route? {
            switch self {
            case .caller(_, _, let route): route
            case .worker(let route, _, _): route
            case .launcher(let launcher): launcher.route
            case .dismissed: nil
            }
        }
    }

    private static let pipelinesMax = 256
    /// The ticks after which other launchers stand in for a launcher that has produced no worker.
    private static let emptyTicksMax = 20

    let outbox = Outbox()
    private(set) var routes: [String: Route] = [:]
    private var peers: [Peer: Role] = [:]
    /// The launchers, the oldest first.
    private var launchers: [Launcher] = []
    private let loadMax: Route.Load

    init(loadMax: Route.Load) { self.loadMax = loadMax }

    var connected: some Collection<Peer> { peers.keys }

    func silentTicksMax(of peer: Peer) -> Int {
        if case .worker = peers[peer] { Pace.silentTicksMax } else { Pace.absentTicksMax }
    }

    // MARK: - Events

    func receive(_ packet: Packet, from peer: Peer, at time: Int64) {
        switch (packet.message, peers[peer]) {
        case (.hello(let hello), nil):
            do { try admit(peer, hello, at: time) } catch { outbox.send(.refusal(error), to: peer) }
        case (.submit(let number, let timeout), .caller(_, _, let route?)):
            route.submit(number, packet.values, from: peer, timeout: timeout, at: time) { stage in
                launchers.contains { $0.serves(stage, of: route) }
            }
        case (.cancel(let number), .caller(_, _, let route?)): route.cancel(number, of: peer, at: time)
        case (.ready, .worker(let route, let stage, let worker)) where worker.batch == nil:
            route.pools[stage].free(worker, at: time)
        case (.started, .worker(_, _, let worker)): worker.batch?.isSuspect = false
        case (.results, .worker(let route, let stage, let worker)):
            route.finish(worker, of: stage, with: .success(packet.values), at: time)
        case (.failed(let error), .worker(let route, let stage, let worker)):
            route.finish(worker, of: stage, with: .failure(error), at: time)
            guard route.pools[stage].takesForSpoiled(worker, at: time) else { break }
            retire(worker, of: stage, at: time)
        // A worker is dismissed only while it is idle, so its messages have no results.
        case (_, .dismissed): break
        default: outbox.closings.append(peer)
        }
    }

    /// Forgets a peer whose connection has ended.
    func remove(_ peer: Peer, at time: Int64) {
        guard let role = peers.removeValue(forKey: peer), let route = role.route else { return }
        switch role {
        case .dismissed: break
        case .caller: route.remove(caller: peer, at: time)
        case .launcher: launchers.removeAll { $0.peer == peer }
        case .worker(_, let stage, let worker): route.remove(worker, of: stage, at: time)
        }
        if routes[route.graph.name] === route, !peers.values.contains(where: { $0.route === route }) {
            routes[route.graph.name] = nil
        }
    }

    private func close(_ peer: Peer, at time: Int64) {
        remove(peer, at: time)
        outbox.closings.append(peer)
    }

    /// The time at which ``advance(to:)`` has work although nothing has happened.
    var deadline: Int64 { routes.values.reduce(.max) { min($0, $1.deadline) } }

    /// Acts on the events of a turn, and on the time.
    func advance(to time: Int64) { for route in routes.values { route.advance(to: time) } }

    // MARK: - Greetings

    private func admit(_ peer: Peer, _ hello: Hello, at time: Int64) throws(PipelineError) {
        switch hello {
        case .caller(let pipeline, let encoding):
            peers[peer] = .caller(pipeline: pipeline, encoding: encoding, nil)
            if let route = routes[pipeline] { welcome(caller: peer, to: route) }
            return
        case .worker(let graph, let stage, let launched):
            let route = try route(for: graph, stages: [stage], at: time)
            let worker = Pool.Worker(peer, launched, at: time)
            route.pools[stage].add(worker)
            peers[peer] = .worker(route, stage: stage, worker)
        case .launcher(let graph, let stages, let id):
            let launcher = Launcher(peer, id: id, stages: stages, of: try route(for: graph, stages: stages, at: time))
            for former in launchers where former.id == id { close(former.peer, at: time) }
            launchers.append(launcher)
            peers[peer] = .launcher(launcher)
            routes[graph.name] = launcher.route
        }
        outbox.send(.welcome, to: peer)
    }

    private func welcome(caller peer: Peer, to route: Route) {
        guard case .caller(route.graph.name, let encoding, nil) = peers[peer] else { return }
        guard encoding == route.graph.encoding else {
            let text = """
                The values of the pipeline "\(route.graph.name)" are encoded as "\(route.graph.encoding)", and this caller uses \
                "\(encoding)". Call the pipeline from the language of its stages, or over HTTP.
                """
            return outbox.send(.refusal(PipelineError(.mismatch, text)), to: peer)
        }
        peers[peer] = .caller(pipeline: route.graph.name, encoding: encoding, route)
        outbox.send(.welcome, to: peer)
    }

    /// Returns the route for a worker or a launcher. Its graph replaces one that has no workers and no launchers.
    private func route(for graph: Graph, stages: [Int], at time: Int64) throws(PipelineError) -> Route {
        try graph.check()
        guard stages.allSatisfy(graph.stages.indices.contains),
            routes[graph.name] != nil || routes.count < Self.pipelinesMax
        else {
            throw PipelineError(
                .invalid, "A stage does not exist, or the cluster has its limit of \(Self.pipelinesMax) pipelines.")
        }
        if let known = routes[graph.name] {
            if known.graph.fits(graph) {
                known.adopt(graph)
                return known
            }
            guard known.pools.allSatisfy(\.workers.isEmpty), !launchers.contains(where: { $0.route === known }) else {
                guard known.graph.version == graph.version else {
                    throw PipelineError(
                        .mismatch,
                        """
                        The pipeline "\(graph.name)" runs with the version "\(known.graph.version)" of its code, and this process has \
                        the version "\(graph.version)". Stop all its workers first, or give the new pipeline another name.
                        """)
                }
                throw PipelineError(
                    .mismatch,
                    """
                    The pipeline "\(graph.name)" runs with another graph, whose stages are \(known.graph.stages.map(\.name)). Stop \
                    all its workers first, or give the new pipeline another name.
                    """)
            }
            for (peer, role) in peers where role.route === known { close(peer, at: time) }
        }
        let route = Route(graph, loadMax: loadMax, outbox, at: time)
        routes[graph.name] = route
        for peer in peers.keys { welcome(caller: peer, to: route) }
        return route
    }

    // MARK: - Periodic work

    /// Ends the workers that hang, shrinks the pools, and tells the launchers how many workers are wanted.
    func tick(at time: Int64) {
        for route in routes.values {
            for (stage, pool) in route.pools.enumerated() {
                pool.prune()
                for worker in pool.workers.values
                where time - (worker.busySince ?? time) > pool.options.timeout.nanoseconds {
                    dismiss(worker, of: stage)
                    close(worker.peer, at: time)
                }
                resize(stage, of: route, dismissesSurplus: pool.shrinkIfDue(at: time), at: time)
            }
        }
        for case (let peer, .dismissed(let end)) in peers where end <= time { close(peer, at: time) }
        for launcher in launchers {
            if let orders = launcher.takeOrders() { outbox.send(.orders(orders), to: launcher.peer) }
        }
    }

    /// Divides the wanted workers among the launchers. Workers that were started by other means count first.
    ///
    /// A launcher that produces no worker keeps its share, so that it goes on trying, and the other launchers make up for it.
    private func resize(_ stage: Int, of route: Route, dismissesSurplus: Bool, at time: Int64) {
        let pool = route.pools[stage]
        // An uneven rest goes to the launchers that have the workers already.
        let serving = launchers.filter { $0.serves(stage, of: route) }
            .map { (launcher: $0, own: $0.processes(in: pool).count) }.sorted { $0.own > $1.own }
        let wanted = max(0, pool.wanted - (pool.workers.count - serving.reduce(0) { $0 + $1.own }))
        func share(_ place: Int, among count: Int) -> Int { (wanted + count - 1 - place) / count }
        for (place, (launcher, own)) in serving.enumerated() {
            launcher.counts[stage] = share(place, among: serving.count)
            launcher.emptyTicks[stage] =
                own > 0 ? 0 : launcher.emptyTicks[stage, default: 0] + min(1, launcher.counts[stage] ?? 0)
        }
        let able = serving.filter { $0.launcher.emptyTicks[stage, default: 0] <= Self.emptyTicksMax }
        for (place, (launcher, own)) in able.enumerated() {
            launcher.counts[stage] = share(place, among: able.count)
            let surplus = dismissesSurplus ? max(0, own - share(place, among: able.count)) : 0
            for worker in pool.idle.filter({ $0.launched?.launcher == launcher.id }).prefix(surplus) {
                retire(worker, of: stage, at: time)
            }
        }
    }

    /// Takes an idle worker out of its pool, and has it killed.
    private func retire(_ worker: Pool.Worker, of stage: Int, at time: Int64) {
        dismiss(worker, of: stage)
        remove(worker.peer, at: time)
        peers[worker.peer] = .dismissed(until: time + 10_000_000_000)
    }

    private func dismiss(_ worker: Pool.Worker, of stage: Int) {
        guard let launched = worker.launched else { return }
        launchers.first { $0.id == launched.launcher }?.dismissals[stage, default: []].append(launched.process)
    }
}

extension Dispatcher {
    /// A process that starts and kills workers.
    fileprivate final class Launcher {
        let (peer, id): (Peer, UInt64)
        let route: Route
        /// The number of workers that the launcher is to have, for each of its stages.
        var counts: [Int: Int]
        /// The number of ticks for which the launcher has had a share of a stage's workers, and no worker.
        var emptyTicks: [Int: Int] = [:]
        /// The processes that the launcher has yet to be told to kill, by stage.
        var dismissals: [Int: [Int32]] = [:]
        private var sentOrders: [LaunchOrder]?

        init(_ peer: Peer, id: UInt64, stages: [Int], of route: Route) {
            self.peer = peer
            self.id = id
            self.route = route
            counts = Dictionary(stages.map { ($0, 0) }) { $1 }
        }

        func serves(_ stage: Int, of route: Route) -> Bool { self.route === route && counts[stage] != nil }

        /// Returns the launcher's workers that are connected, in ascending order.
        func processes(in pool: Pool) -> [Int32] {
            pool.workers.values.compactMap { $0.launched?.launcher == id ? $0.launched?.process : nil }.sorted()
        }

        /// Returns the orders, if they have changed.
        func takeOrders() -> [LaunchOrder]? {
            let orders = counts.keys.sorted().map { stage in
                LaunchOrder(
                    stage: stage, count: counts[stage] ?? 0, connected: processes(in: route.pools[stage]),
                    dismissed: dismissals.removeValue(forKey: stage) ?? [])
            }
            return exchange(&sentOrders, with: orders) == orders ? nil : orders
        }
    }
}
