import Lockstep

/// The state of the member that routes all requests. It does no input or output, so a simulation can run it.
///
/// None of the state is replicated. When the dispatcher is gone, workers announce their graphs to the next one, and callers send
/// their unanswered requests again.
final class Dispatcher {
    private enum Role {
        /// A caller has no deployment until a worker or a launcher has announced its pipeline.
        case caller(Demand, Deployment?)
        case worker(Route, stage: Int, ConnectedWorker)
        case launcher(ConnectedLauncher)
        /// A worker that its launcher is about to kill. If its connection were closed, it would come back and take a batch.
        case dismissed(until: Int64)

        var pipeline: String? {
            switch self {
            case .caller(let demand, _?): demand.pipeline
            case .worker(let route, _, _): route.graph.name
            case .launcher(let launcher): launcher.route.graph.name
            case .caller(_, nil), .dismissed: nil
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
    private(set) var deployments: [String: Deployment] = [:]
    private var peers: [Peer: Role] = [:]
    private let loadMax: Route.Load

    init(loadMax: Route.Load) { self.loadMax = loadMax }

    var routes: some Collection<Route> { deployments.values.lazy.flatMap(\.routes) }
    private var launchers: [ConnectedLauncher] { routes.flatMap(\.launchers) }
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
        case (.submit(let number, let timeout), .caller(let demand, let deployment?)):
            guard let route = deployment.route(for: demand, argumentCount: packet.values.count) else {
                let error = PipelineError(
                    .mismatch,
                    "The parameters of the pipeline \"\(demand.pipeline)\" have changed. Give this caller the new code."
                )
                return outbox.answer(number, with: .failure(error), to: peer)
            }
            route.submit(number, packet.values, from: peer, demand, timeout: timeout, at: time)
        case (.cancel(let number), .caller(_, let deployment?)):
            for route in deployment.routes { route.cancel(number, of: peer, at: time) }
        case (.consumed(let number), .caller(_, let deployment?)):
            for route in deployment.routes { route.noteConsumed(number, by: peer, at: time) }
        case (.ready, .worker(let route, let stage, let worker)): route.pools[stage].noteReady(worker)
        case (.leave, .worker(let route, let stage, let worker)): route.pools[stage].noteLeaving(worker)
        case (.started(let ticket), .worker(_, _, let worker)):
            if let index = worker.indexOfBatch(with: ticket) { worker.batches[index].isSuspect = false }
        case (.piece(let ticket, let isLast), .worker(let route, let stage, let worker))
        where stage == route.pools.count - 1:
            route.pass(packet.values.first ?? .lost, for: ticket, from: worker, isLast: isLast, at: time)
        case (.results(let ticket), .worker(let route, let stage, let worker)):
            route.finish(ticket, on: worker, of: stage, with: .success(packet.values), at: time)
        case (.failed(let ticket, let error), .worker(let route, let stage, let worker)):
            route.finish(ticket, on: worker, of: stage, with: .failure(error), at: time)
            if route.pools[stage].decideToReplace(worker, at: time) { retire(worker, of: stage, at: time) }
        // A worker is dismissed only while it is idle, so its messages have no results.
        case (_, .dismissed): break
        // Any other message breaks the protocol.
        default: outbox.closings.append(peer)
        }
    }

    /// Forgets a peer whose connection has ended.
    func remove(_ peer: Peer, at time: Int64) {
        guard let role = peers.removeValue(forKey: peer), let pipeline = role.pipeline else { return }
        switch role {
        case .dismissed: break
        case .caller(_, let deployment): for route in deployment?.routes ?? [] { route.remove(caller: peer, at: time) }
        case .launcher(let launcher): launcher.route.launchers.removeAll { $0 === launcher }
        case .worker(let route, let stage, let worker): route.remove(worker, of: stage, at: time)
        }
        if !peers.values.contains(where: { $0.pipeline == pipeline }) { deployments[pipeline] = nil }
    }

    private func close(_ peer: Peer, at time: Int64) {
        remove(peer, at: time)
        outbox.closings.append(peer)
    }

    /// The time at which ``advance(to:)`` has work although nothing has happened.
    var deadline: Int64 { routes.reduce(.max) { min($0, $1.deadline) } }

    /// Acts on the events of a turn, and on the time.
    func advance(to time: Int64) { for route in routes { route.advance(to: time) } }

    // MARK: - Greetings

    private func admit(_ peer: Peer, _ hello: Hello, at time: Int64) throws(PipelineError) {
        switch hello {
        case .caller(let demand):
            peers[peer] = .caller(demand, nil)
            return welcome(caller: peer)
        case .worker(let graph, let stage, let launched):
            let route = try route(for: graph, stages: [stage], at: time)
            let worker = ConnectedWorker(peer, launched, at: time)
            route.pools[stage].add(worker)
            peers[peer] = .worker(route, stage: stage, worker)
        case .launcher(let graph, let stages, let id):
            for former in launchers where former.id == id { close(former.peer, at: time) }
            let launcher = ConnectedLauncher(
                peer, id: id, stages: stages, of: try route(for: graph, stages: stages, at: time))
            launcher.route.launchers.append(launcher)
            peers[peer] = .launcher(launcher)
        }
        outbox.send(.welcome, to: peer)
    }

    /// Welcomes a caller that waits, if some version can take its requests.
    private func welcome(caller peer: Peer) {
        guard case .caller(let demand, nil) = peers[peer], let deployment = deployments[demand.pipeline] else { return }
        let graphs = deployment.routes.map(\.graph)
        if graphs.contains(where: demand.isMet) {
            peers[peer] = .caller(demand, deployment)
            outbox.send(.welcome, to: peer)
        } else if let graph = graphs.first, !graphs.contains(where: { $0.encoding == demand.encoding }) {
            let text = """
                The values of the pipeline "\(graph.name)" are encoded as "\(graph.encoding)", and this caller uses \
                "\(demand.encoding)". Call the pipeline from the language of its stages, or over HTTP.
                """
            outbox.send(.refusal(PipelineError(.mismatch, text)), to: peer)
        }
    }

    /// Returns the route for a worker or a launcher.
    private func route(for graph: Graph, stages: [Int], at time: Int64) throws(PipelineError) -> Route {
        try graph.check()
        let hasRoom = deployments[graph.name] != nil || deployments.count < Self.pipelinesMax
        guard stages.allSatisfy(graph.stages.indices.contains), hasRoom else {
            throw PipelineError(
                .invalid, "A stage does not exist, or the cluster has its limit of \(Self.pipelinesMax) pipelines.")
        }
        let deployment = deployments[graph.name] ?? Deployment()
        let route = try deployment.route(for: graph) { Route(graph, loadMax: loadMax, outbox, at: time) }
        deployments[graph.name] = deployment
        for peer in peers.keys { welcome(caller: peer) }
        return route
    }

    // MARK: - Periodic work

    /// Ends the workers that hang, shrinks the pools, and tells the launchers how many workers are wanted.
    func tick(at time: Int64) {
        for deployment in deployments.values { deployment.tick(at: time) }
        for route in routes {
            for (stage, pool) in route.pools.enumerated() {
                pool.prune()
                for worker in pool.workers.values where worker.silentTime(at: time) > pool.options.timeout.nanoseconds {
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
        let serving = route.launchers.filter { $0.serves(stage) }
            .map { (launcher: $0, workerCount: $0.processes(in: pool).count) }
            .sorted { $0.workerCount > $1.workerCount }
        let independentWorkers = pool.workers.values.count { worker in
            worker.phase != .leaving && !serving.contains { $0.launcher.id == worker.launched?.launcher }
        }
        // Beside another version, even a stage that scales to zero has to show that it can be loaded.
        let needsProof = !pool.hasHadWorker && deployments[route.graph.name]?.routes.count != 1
        let wanted = max(0, max(pool.wanted, needsProof ? 1 : 0) - independentWorkers)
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
    private func retire(_ worker: ConnectedWorker, of stage: Int, at time: Int64) {
        dismiss(worker, of: stage)
        remove(worker.peer, at: time)
        peers[worker.peer] = .dismissed(until: time + Self.dismissalNanoseconds)
    }

    /// Adds a worker to the processes that its launcher is told to kill at the next tick.
    private func dismiss(_ worker: ConnectedWorker, of stage: Int) {
        guard let launched = worker.launched else { return }
        launchers.first { $0.id == launched.launcher }?.dismissals[stage, default: []].append(launched.process)
    }

    // MARK: - Invariants

    /// Returns a sentence for each broken invariant of the dispatcher and its routes. Only tests call it.
    func checkInvariants() -> [String] {
        var violations: [String] = []
        for (peer, role) in peers {
            if case .worker(let route, _, _) = role, !routes.contains(where: { $0 === route }) {
                violations.append("Worker \(peer) uses a route that has been removed.")
            }
            if case .worker(let route, let stage, let worker) = role, route.pools[stage].workers[peer] !== worker {
                violations.append("Worker \(peer) is missing from its pool.")
            }
        }
        for name in deployments.keys where !peers.values.contains(where: { $0.pipeline == name }) {
            violations.append("No peer uses the pipeline \"\(name)\".")
        }
        for route in routes {
            violations += route.checkInvariants()
            for peer in route.pools.flatMap(\.workers.keys) where peers[peer] == nil {
                violations.append("Worker \(peer) is in a pool, but is not connected.")
            }
        }
        return violations
    }
}
