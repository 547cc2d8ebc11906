import Glibc
@_spi(Services) import Lockstep
import Logging
import NIOCore

#if TLS
    import NIOSSL
#endif

/// The certificate and the key of a port for the clients of another system.
struct PortCredentials: StreamCredentials {
    /// The seconds before its expiry from which a certificate is logged: 30 days, to leave time for a renewal.
    private static let warningSeconds = 30 * 86_400

    let validUntil: Int
    /// Prepares a new connection for TLS.
    let encrypt: @Sendable (any Channel) throws -> Void

    /// Reads the files. An expired certificate is only logged, because the node may be needed for the quorum.
    init(certificateFile: String, keyFile: String, logger: Logger?) throws(LockstepError) {
        #if TLS
            do {
                let chain = try NIOSSLCertificate.fromPEMFile(certificateFile)
                var settings = try TLSConfiguration.makeServerConfiguration(
                    certificateChain: chain.map { .certificate($0) },
                    privateKey: .privateKey(NIOSSLPrivateKey(file: keyFile, format: .pem)))
                settings.minimumTLSVersion = .tlsv12
                let context = try NIOSSLContext(configuration: settings)
                validUntil = chain.map(\.notValidAfter).min() ?? 0
                encrypt = { try $0.pipeline.syncOperations.addHandler(NIOSSLServerHandler(context: context)) }
            } catch {
                throw LockstepError(
                    .invalidConfiguration,
                    "\"\(certificateFile)\" and \"\(keyFile)\" must be readable PEM files with a certificate and its key: \(error)."
                )
            }
            guard let logger, validUntil < time(nil) + Self.warningSeconds else { return }
            logger.warning(
                "the port's certificate has expired or expires soon: replace its files",
                metadata: ["file": "\(certificateFile)", "valid until": "\(validUntilText)"])
        #else
            throw LockstepError(
                .invalidConfiguration,
                "This build has no TLS, and cannot use \"\(certificateFile)\" and \"\(keyFile)\". Build it with `--traits TLS`."
            )
        #endif
    }
}
