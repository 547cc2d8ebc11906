extension NodeConfiguration {
    /// The HTTP port at which a node serves its health, its metrics and a live page.
    ///
    /// The product `LockstepMonitoring` serves the port and creates this value: add it to the dependencies of the program's target.
    ///
    /// ```swift
    /// import LockstepMonitoring
    ///
    /// configuration.monitoring = Monitoring(listen: "127.0.0.1:9400")
    /// ```
    public struct Monitoring: Sendable, Hashable {
        /// The address of the port. With port 0 the system chooses one: see ``Node/monitoringAddress``.
        public var listen: NodeAddress
        /// The password with which other hosts may read the metrics, the status and the page, by HTTP Basic authentication under any user
        /// name. Without a password, only this host can read them. The two health checks answer all hosts in any case.
        public var password: String?
        package let module: NodeModule

        package init(listen: NodeAddress, password: String?, module: NodeModule) {
            self.listen = listen
            self.password = password
            self.module = module
        }
    }
}

extension NodeConfiguration.Monitoring: CustomReflectable {
    /// A mirror without the password, so that printing a configuration shows no secret.
    public var customMirror: Mirror { Mirror(self, children: ["listen": listen]) }
}
