import CLockstep

/// Serves the monitoring ports of nodes. `LockstepMonitoring` has the server, and is found at run time: a port opens before
/// its node has joined, when the program has no `Node` yet.
package protocol MonitoringServer: AnyObject, Sendable {
    /// Opens a port that answers with the readings of `monitor`.
    ///
    /// - Throws: ``LockstepError/Code/invalidConfiguration`` if the address is not available.
    func serve(_ monitor: NodeMonitor, _ settings: Monitoring) async throws -> any MonitoringPort
}

/// An address at which a node answers HTTP requests.
package protocol MonitoringPort: StreamPort {
    /// The number of open connections, and their limit.
    var connections: (count: Int, limit: Int) { get }
}

extension LinkedModules {
    /// Returns the server of monitoring ports.
    ///
    /// - Throws: ``LockstepError/Code/invalidConfiguration`` without `LockstepMonitoring`.
    static func monitoring() throws(LockstepError) -> any MonitoringServer {
        guard let server = object(lockstep_linked_monitoring()) as? any MonitoringServer else {
            throw LockstepError(
                .invalidConfiguration,
                """
                `monitoring` is set, and this program is linked without the module that serves the port. Add \
                `.product(name: "LockstepMonitoring", package: "lockstep")` to the dependencies of its target.
                """
            )
        }
        return server
    }
}
