/// The versions of one pipeline. A request belongs to the route of one version, and begins again if it has to change to another.
final class Deployment {
    /// The most versions of a pipeline at a time.
    private static let versionsMax = 16

    /// The routes, the newest version first.
    private(set) var routes: [Route] = []

    /// Returns the route of a graph. A new route comes from `make`.
    func route(for graph: Graph, make: () -> Route) throws(PipelineError) -> Route {
        defer { routes.sort { ($0.graph.releaseTime, $0.graph.version) > ($1.graph.releaseTime, $1.graph.version) } }
        if let known = routes.first(where: { $0.graph.fits(graph) }) {
            known.adopt(graph)
            return known
        }
        if let other = routes.first(where: { $0.graph.version == graph.version && $0.hasProcesses }) {
            throw PipelineError(
                .mismatch,
                "The version \"\(graph.version)\" of the pipeline \"\(graph.name)\" runs with other parameters, or with the stages \(other.graph.stages.map(\.name)). Give the new code another version."
            )
        }
        guard routes.count < Self.versionsMax else {
            throw PipelineError(
                .invalid,
                "The pipeline \"\(graph.name)\" runs in \(routes.count) versions. Stop the workers of the old versions."
            )
        }
        let route = make()
        routes.append(route)
        return route
    }

    /// Returns the newest version that is ready for a request. If none is ready, the request waits for the newest version that fits.
    func route(for demand: Demand, argumentCount: Int) -> Route? {
        func fits(_ route: Route) -> Bool {
            demand.isMet(by: route.graph) && route.graph.argumentCount == argumentCount
        }
        guard routes.count > 1 else { return routes.first { demand.isMet(by: $0.graph) } }
        let fitting = routes.filter(fits)
        return Self.best(of: fitting) ?? fitting.first(where: \.hasProcesses) ?? fitting.first
            ?? routes.first { demand.isMet(by: $0.graph) }
    }

    private static func best(of routes: [Route]) -> Route? {
        routes.first { $0.isReady && $0.isWanted } ?? routes.first(where: \.isReady)
    }

    /// The route whose figures stand for the pipeline.
    var serving: Route? { Self.best(of: routes) ?? routes.first }

    /// Moves the requests that their version can no longer finish, and forgets the versions that have ended.
    func tick(at time: Int64) {
        guard routes.count > 1 else { return }
        for route in routes where !route.isReady {
            route.moveStrandedRequests(at: time) { demand in
                let next = self.route(for: demand, argumentCount: route.graph.argumentCount)
                return next?.isReady == true ? next : nil
            }
        }
        // The last route stays, so that requests can wait for the next workers.
        let needed = routes.filter { $0.hasProcesses || !$0.isEmpty }
        routes = needed.isEmpty ? [routes[0]] : needed
    }
}
