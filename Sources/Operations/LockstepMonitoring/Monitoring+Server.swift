import Lockstep

/// The HTTP port of a node, as in `configuration.monitoring = Monitoring(listen: "127.0.0.1:9400")`.
public typealias Monitoring = NodeConfiguration.Monitoring

extension Monitoring {
    /// Creates the settings of a port.
    public init(listen: NodeAddress, password: String? = nil) {
        self.init(listen: listen, password: password, module: NodeModule(HTTPMonitoringServer()))
    }
}

private struct HTTPMonitoringServer: MonitoringServer {
    func serve(_ monitor: NodeMonitor, _ settings: Monitoring) async throws -> any MonitoringPort {
        let routes = MonitoringRoutes(monitor, password: settings.password)
        return try await HTTPPort(at: settings.listen) { await routes.respond(to: $0) }
    }
}
