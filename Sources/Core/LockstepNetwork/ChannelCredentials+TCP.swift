import LockstepControlPlane
import Logging

extension ChannelCredentials {
    /// Loads the key, and the certificate if `security` asks for one. Without `security` the channels stay on this host.
    package init(
        name: String, cluster: String, key: ClusterKey, security: FabricChoice.Security?, logger: Logger
    ) throws {
        let identity = NodeIdentity(cluster: cluster, name: name)
        let caller = try security.map { try StreamCaller($0, of: identity, logger: logger) }
        self.init(identity: identity, key: try key.load(), caller: caller, logger: logger)
    }
}
