#if TLS
    import Glibc
    import LockstepControlPlane
    import Logging
    import NIOCore
    import NIOSSL

    /// The credentials with which a node identifies itself and verifies its peers: read and checked when it joins,
    /// and again when the files change.
    struct TLSCredentials: StreamCredentials {
        private static let secondsADay = 86_400
        /// The number of days before the certificate expires from which the log warns.
        private static let warningDays = 30

        let node: NodeIdentity
        let files: FabricChoice.Certificate.Files
        let own: PeerCertificate
        let context: NIOSSLContext
        let validUntil: Int

        /// - Throws: ``LockstepError/Code/invalidConfiguration``, naming the file and the problem.
        init(_ files: FabricChoice.Certificate.Files, of node: NodeIdentity, logger: Logger) throws(LockstepError) {
            try self.init(reading: files, of: node)
            try check()
            try rehearse()
            log(logger)
        }

        /// Reads the files without checking the certificate's contents.
        init(reading files: FabricChoice.Certificate.Files, of node: NodeIdentity) throws(LockstepError) {
            self.node = node
            self.files = files
            let authorities = try Self.certificates(PEMFile(what: "The authority's certificate", path: files.authority))
            let chain = try Self.certificates(PEMFile(what: "The node's certificate", path: files.certificate))
            let keyFile = PEMFile(what: "The key of the node's certificate", path: files.key, isSecret: true)
            own = PeerCertificate(chain[0])
            // While the authority changes, the file has the old and the new one.
            let links = chain.map(PeerCertificate.init)
            let issuers = authorities.map(PeerCertificate.init).filter { links.contains(where: $0.mayHaveIssued) }
            validUntil = links.reduce(issuers.map(\.validUntil).max() ?? .max) { min($0, $1.validUntil) }
            var configuration = TLSConfiguration.makeServerConfiguration(
                certificateChain: chain.map { .certificate($0) }, privateKey: .privateKey(try Self.key(keyFile)))
            configuration.minimumTLSVersion = .tlsv13
            // Of two certificates of one authority the first counts, although it may have expired.
            configuration.trustRoots = .certificates(authorities.sorted { $0.notValidAfter > $1.notValidAfter })
            // Nodes are identified by node name, not host name; `TLSGate` checks the node name.
            configuration.certificateVerification = .noHostnameVerification
            do {
                context = try NIOSSLContext(configuration: configuration)
            } catch {
                throw keyFile.problem(
                    """
                    is not the key of \(files.certificate): use the key that was made with that certificate. \
                    (\(error))
                    """)
            }
        }

        // MARK: - Reading

        private static func certificates(_ file: PEMFile) throws(LockstepError) -> [NIOSSLCertificate] {
            let bytes = try file.read()
            // The library's error names neither the file nor a fix.
            guard let certificates = try? NIOSSLCertificate.fromPEMBytes(bytes), !certificates.isEmpty else {
                throw file.problem("is not a certificate in PEM: copy it again.")
            }
            return certificates
        }

        private static func key(_ file: PEMFile) throws(LockstepError) -> NIOSSLPrivateKey {
            let bytes = try file.read()
            // The callback gives an empty passphrase, so that the user is not prompted for one.
            // The error below replaces the library's error, which does not name the file.
            let key = try? NIOSSLPrivateKey(bytes: bytes, format: .pem) { (give: NIOSSLPassphraseSetter<[UInt8]>) in
                give([])
            }
            guard let key else {
                throw file.problem("is not a private key in PEM, without a passphrase: copy it again.")
            }
            return key
        }

        private func check() throws(LockstepError) {
            let now = time(nil)
            let sentence: String
            if !own.identities.contains(node) {
                sentence = """
                    is \(own.owner), but this node is \(node.uri): use this node's certificate, or give the node the \
                    certificate's name.
                    """
            } else if own.validUntil < now {
                sentence = "was valid until \(utcText(own.validUntil)): \(Self.renewal)."
            } else if own.validFrom > now {
                sentence =
                    "is valid from \(utcText(own.validFrom)) on, and this host's clock says \(utcText(now)): set the clock right."
            } else {
                return
            }
            throw LockstepError(.invalidConfiguration, "The node's certificate \(files.certificate) \(sentence)")
        }

        private func log(_ logger: Logger) {
            let days = (own.validUntil - time(nil)) / Self.secondsADay
            let metadata: Logger.Metadata = ["valid until": "\(utcText(own.validUntil))", "days": "\(days)"]
            if days < Self.warningDays {
                logger.warning("the node's certificate ends soon: \(Self.renewal)", metadata: metadata)
            } else {
                logger.info("certificate", metadata: metadata)
            }
        }

        static let renewal = "renew it with `lockstep certificate node --renew`"
    }
#endif
