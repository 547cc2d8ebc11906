#if TLS
    import LockstepControlPlane

    extension TLSCredentials {
        /// Performs a TLS handshake of the node with itself, to detect errors before a peer does.
        ///
        /// - Throws: ``LockstepError/Code/invalidConfiguration`` if the authority has not signed the certificate, or not
        ///   for both sides of a connection.
        func rehearse() throws(LockstepError) {
            do {
                _ = try TLSSession.connectedPair(context)
            } catch {
                throw LockstepError(
                    .invalidConfiguration,
                    """
                    The node's certificate \(files.certificate) cannot be verified with the authority in \
                    \(files.authority), or is not valid for both client and server: give all nodes certificates of one \
                    authority. (\(error))
                    """,
                    cause: error)
            }
        }
    }
#endif
