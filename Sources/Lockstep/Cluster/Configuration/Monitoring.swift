/// The HTTP port at which a node serves its health, its metrics and a live page.
///
/// The product `LockstepMonitoring` serves the port: add it to the dependencies of the program's target.
///
/// ```swift
/// configuration.monitoring = Monitoring(listen: "127.0.0.1:9400")
/// ```
public struct Monitoring: Sendable, Hashable {
    /// The address of the port. With port 0 the system chooses one: see ``Node/monitoringAddress``.
    public var listen: NodeAddress
    /// True if other hosts may read the metrics, the status and the page, without a password or TLS. These show the names of
    /// members, groups and locks. The two health checks answer all hosts in any case.
    public var allowsRemoteAccess: Bool

    /// Creates the settings of a port.
    public init(listen: NodeAddress, allowsRemoteAccess: Bool = false) {
        (self.listen, self.allowsRemoteAccess) = (listen, allowsRemoteAccess)
    }
}
