#if TLS
    import Lockstep
    import NIOCore
    import NIOEmbedded
    import NIOSSL

    extension TLSCredentials {
        /// Performs a TLS handshake of the node with itself, to detect errors before a peer does.
        ///
        /// - Throws: ``LockstepError/Code/invalidConfiguration`` if the authority has not signed the certificate, or not
        ///   for both sides of a connection.
        func rehearse() throws(LockstepError) {
            do {
                let ends = (EmbeddedChannel(), EmbeddedChannel())
                try ends.0.pipeline.syncOperations.addHandler(
                    NIOSSLClientHandler(context: context, serverHostname: nil))
                try ends.1.pipeline.syncOperations.addHandler(NIOSSLServerHandler(context: context))
                let address = try SocketAddress(unixDomainSocketPath: "/")
                for end in [ends.0, ends.1] { end.connect(to: address, promise: nil) }
                defer {
                    for end in [ends.0, ends.1] { end.close(promise: nil) }
                    while (try? Self.carry(ends.0, ends.1)) ?? true {}
                    // Nothing may be left for later when the two are gone.
                    for end in [ends.0, ends.1] { end.embeddedEventLoop.advanceTime(by: .minutes(1)) }
                }
                while try Self.carry(ends.0, ends.1) {}
            } catch {
                throw LockstepError(
                    .invalidConfiguration,
                    """
                    The node's certificate \(files.certificate) does not fit the authority's, \(files.authority), or is \
                    not for both sides of a connection: give all nodes certificates of one authority. (\(error))
                    """,
                    cause: error)
            }
        }

        /// Passes each end's output to the other. Returns false if there was none.
        private static func carry(_ one: EmbeddedChannel, _ other: EmbeddedChannel) throws -> Bool {
            var isNews = false
            for (from, to) in [(one, other), (other, one)] {
                while let bytes = try from.readOutbound(as: ByteBuffer.self) {
                    isNews = true
                    try to.writeInbound(bytes)
                }
            }
            return isNews
        }
    }
#endif
