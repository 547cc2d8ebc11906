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
        case launcher(ConnectedLauncher)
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

    /// The most pipelines of a cluster. The dispatcher visits each pipeline in each turn, and reports all in one update.
    private static let pipelinesMax = 256
    /// The time for which a dismissed worker stays connected, in which its launcher kills it.
    private static let dismissalNanoseconds: Int64 = 10_000_000_000
    /// The ticks after which other launchers stand in for a launcher that has produced no worker.
    private static let emptyTicksMax = 20

    let outbox = Outbox()
    private(set) var routes: [String: Route] = [:]
    private var peers: [Peer: Role] = [:]
    /// The launchers, the oldest first.
    private var launchers: [ConnectedLauncher] = []
    private let loadMax: Route.Load

    init(loadMax: Route.Load) { self.loadMax = loadMax }

    var connected: some Collection<Peer> { peers.keys }

    /// Returns the number of ticks of silence after which a peer counts as dead.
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
        case (.started, .worker(_, _, let worker)): worker.confirmStart()
        case (.results, .worker(let route, let stage, let worker)):
            route.finish(worker, of: stage, with: .success(packet.values), at: time)
        case (.failed(let error), .worker(let route, let stage, let worker)):
            route.finish(worker, of: stage, with: .failure(error), at: time)
            if route.pools[stage].decideToReplace(worker, at: time) { retire(worker, of: stage, at: time) }
        // A worker is dismissed only while it is idle, so its messages have no results.
        case (_, .dismissed): break
        // Any other message breaks the protocol.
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
        let isInUse = peers.values.contains { $0.route === route }
        if !isInUse, routes[route.graph.name] === route { routes[route.graph.name] = nil }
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
            let launcher = ConnectedLauncher(
                peer, id: id, stages: stages, of: try route(for: graph, stages: stages, at: time))
            for former in launchers where former.id == id { close(former.peer, at: time) }
            launchers.append(launcher)
            peers[peer] = .launcher(launcher)
            // Closing the former connection has removed the route if no other peer uses it.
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
        let hasRoom = routes[graph.name] != nil || routes.count < Self.pipelinesMax
        guard stages.allSatisfy(graph.stages.indices.contains), hasRoom else {
            throw PipelineError(
                .invalid, "A stage does not exist, or the cluster has its limit of \(Self.pipelinesMax) pipelines.")
        }
        if let known = routes[graph.name] {
            if known.graph.fits(graph) {
                known.adopt(graph)
                return known
            }
            let hasWorkers = known.pools.contains { !$0.workers.isEmpty }
            let hasLaunchers = launchers.contains { $0.route === known }
            guard !hasWorkers, !hasLaunchers else { throw Self.mismatch(of: graph, with: known.graph) }
            for (peer, role) in peers where role.route === known { close(peer, at: time) }
        }
        let route = Route(graph, loadMax: loadMax, outbox, at: time)
        routes[graph.name] = route
        for peer in peers.keys { welcome(caller: peer, to: route) }
        return route
    }

    private static func mismatch(of graph: Graph, with running: Graph) -> PipelineError {
        guard running.version == graph.version else {
            return PipelineError(
                .mismatch,
                """
                The pipeline "\(graph.name)" runs with the version "\(running.version)" of its code, and this process has \
                the version "\(graph.version)". Stop all its workers first, or give the new pipeline another name.
                """)
        }
        return PipelineError(
            .mismatch,
            """
            The pipeline "\(graph.name)" runs with another graph, whose stages are \(running.stages.map(\.name)). Stop \
            all its workers first, or give the new pipeline another name.
            """)
    }

    // MARK: - Periodic work

    /// Ends the workers that hang, shrinks the pools, and tells the launchers how many workers are wanted.
    func tick(at time: Int64) {
        for route in routes.values {
            for (stage, pool) in route.pools.enumerated() {
                pool.prune()
                for worker in pool.workers.values where worker.busyTime(at: time) > pool.options.timeout.nanoseconds {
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
        // The launchers with the most workers come first, because an uneven rest goes to the first launchers.
        let serving = launchers.filter { $0.serves(stage, of: route) }
            .map { (launcher: $0, workerCount: $0.processes(in: pool).count) }
            .sorted { $0.workerCount > $1.workerCount }
        let independentWorkers = pool.workers.count - serving.reduce(0) { $0 + $1.workerCount }
        let wanted = max(0, pool.wanted - independentWorkers)
        func share(at index: Int, among count: Int) -> Int { (wanted + count - 1 - index) / count }

        for (index, (launcher, workerCount)) in serving.enumerated() {
            let share = share(at: index, among: serving.count)
            launcher.counts[stage] = share
            if workerCount > 0 {
                launcher.emptyTicks[stage] = 0
            } else if share > 0 {
                launcher.emptyTicks[stage, default: 0] += 1
            }
        }
        let productive = serving.filter { $0.launcher.emptyTicks[stage, default: 0] <= Self.emptyTicksMax }
        for (index, (launcher, workerCount)) in productive.enumerated() {
            let share = share(at: index, among: productive.count)
            launcher.counts[stage] = share
            guard dismissesSurplus, workerCount > share else { continue }
            let idleWorkers = pool.idle.filter { $0.launched?.launcher == launcher.id }
            for worker in idleWorkers.prefix(workerCount - share) { retire(worker, of: stage, at: time) }
        }
    }

    /// Takes an idle worker out of its pool, and has it killed.
    private func retire(_ worker: Pool.Worker, of stage: Int, at time: Int64) {
        dismiss(worker, of: stage)
        remove(worker.peer, at: time)
        peers[worker.peer] = .dismissed(until: time + Self.dismissalNanoseconds)
    }

    /// Adds a worker to the processes that its launcher is told to kill at the next tick.
    private func dismiss(_ worker: Pool.Worker, of stage: Int) {
        guard let launched = worker.launched else { return }
        launchers.first { $0.id == launched.launcher }?.dismissals[stage, default: []].append(launched.process)
    }

    // MARK: - Invariants

    /// Returns a sentence for each broken invariant of the dispatcher and its routes. Only tests call it.
    func checkInvariants() -> [String] {
        var violations: [String] = []
        for (peer, role) in peers {
            if let route = role.route, routes[route.graph.name] !== route {
                violations.append("Peer \(peer) uses a route that has been removed.")
            }
            if case .worker(let route, let stage, let worker) = role, route.pools[stage].workers[peer] !== worker {
                violations.append("Worker \(peer) is missing from its pool.")
            }
        }
        for (name, route) in routes {
            violations += route.checkInvariants()
            if !peers.values.contains(where: { $0.route === route }) {
                violations.append("No peer uses the route \"\(name)\".")
            }
            for peer in route.pools.flatMap(\.workers.keys) where peers[peer]?.route !== route {
                violations.append("Worker \(peer) is in a pool, but is not connected.")
            }
        }
        return violations
    }
}
