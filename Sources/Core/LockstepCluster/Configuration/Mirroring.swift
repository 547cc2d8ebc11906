extension NodeConfiguration {
    /// The setting that lets a mirror in another region follow a cluster's durable groups: see `lockstep mirror`.
    ///
    /// The product `LockstepMirror` serves the mirror and creates this value: add it to the dependencies of the program's target.
    ///
    /// ```swift
    /// import LockstepMirror
    ///
    /// configuration.mirror = .witness("witness.example.com:7500")
    /// ```
    public struct Mirroring: Sendable, Hashable {
        /// The fence between the cluster and its mirror.
        public let policy: Mirroring.Policy
        package let module: NodeModule

        package init(policy: Mirroring.Policy, module: NodeModule) {
            self.policy = policy
            self.module = module
        }
    }
}
