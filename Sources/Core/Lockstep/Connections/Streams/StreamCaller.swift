import Logging

/// Connects to other hosts with this process's credentials.
struct StreamCaller: Sendable {
    let network: any StreamNetwork
    let security: StreamSecurity
    /// The time limits of the connections that this process makes and accepts.
    var limits = StreamLimits()
    /// Lets a test partition the network.
    var filter: ConnectionFilter?

    /// Connects to another node. Messages sent before the connection is there wait for it; if none can be made, the socket closes.
    ///
    /// - Parameter node: The name of the node that must answer, if it is known.
    func connect(
        to address: NodeAddress, for purpose: StreamPurpose, node: String? = nil
    ) throws(RendezvousError) -> any StreamSocket {
        try network.connect(to: address, for: purpose, node: node, security, limits: limits, filter: filter)
    }
}

extension StreamCaller {
    /// Reads the credentials that a configuration names.
    ///
    /// - Throws: ``LockstepError/Code/invalidConfiguration`` if they are missing or wrong, or this program connects no hosts.
    init(_ security: FabricChoice.Security, of node: NodeIdentity, logger: Logger) throws(LockstepError) {
        network = try LinkedModules.network()
        switch security {
        case .plaintext: self.security = .plaintext
        case .tls(let certificate):
            let files = certificate.files(of: node)
            let credentials = try RenewingCredentials([files.certificate, files.key, files.authority], logger: logger) {
                [network] () throws(LockstepError) in
                try network.credentials(files, of: node, logger: logger)
            }
            credentials.watch(every: .seconds(1))
            self.security = .tls(credentials)
        }
    }
}
