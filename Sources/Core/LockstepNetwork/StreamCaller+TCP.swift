@_spi(Services) import LockstepControlPlane
import Logging

extension StreamCaller {
    /// Reads the credentials that a configuration names.
    ///
    /// - Throws: ``LockstepError/Code/invalidConfiguration`` if they are missing or wrong, or the program was built without TLS.
    package init(_ security: FabricChoice.Security, of node: NodeIdentity, logger: Logger) throws(LockstepError) {
        let network = TCPNetwork()
        switch security {
        case .plaintext: self.init(network: network, security: .plaintext)
        case .tls(let certificate):
            let files = certificate.files(of: node)
            let credentials = try RenewingCredentials([files.certificate, files.key, files.authority], logger: logger) {
                () throws(LockstepError) in
                try network.credentials(files, of: node, logger: logger)
            }
            credentials.watch(every: .seconds(1))
            self.init(network: network, security: .tls(credentials))
        }
    }
}
