/// Serves the monitoring ports of nodes. `LockstepMonitoring` has the server, and puts it into a node's `NodeConfiguration.monitoring`,
/// because a port opens before its node has joined, when the program has no `Node` yet.
package protocol MonitoringServer: Sendable {
    /// Opens a port that answers with the readings of `monitor`.
    ///
    /// - Throws: ``LockstepError/Code/invalidConfiguration`` if the address is not available.
    func serve(_ monitor: NodeMonitor, _ settings: NodeConfiguration.Monitoring) async throws -> any MonitoringPort
}

/// An address at which a node answers HTTP requests.
package protocol MonitoringPort: StreamPort {
    /// The number of open connections, and their limit.
    var connections: (count: Int, limit: Int) { get }
}
