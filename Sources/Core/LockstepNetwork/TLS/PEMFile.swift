#if TLS
    import Glibc
    import LockstepControlPlane

    /// One of the files that a node needs for TLS.
    struct PEMFile {
        private static let bytesMax = 1 << 20

        /// The file's description in error messages.
        let what: String
        let path: String
        /// True if the file must be readable by its owner only.
        var isSecret = false

        func read() throws(LockstepError) -> [UInt8] {
            // One byte more than the limit reveals a file that is too long.
            guard let bytes = try file.read(upTo: Self.bytesMax + 1) else {
                throw problem(
                    """
                    does not exist. Make a folder for this node with `lockstep certificate node`, and name it in \
                    `.tcp(.tls(.folder("…")))`, or in the setting LOCKSTEP_SECURITY as `tls:FOLDER`.
                    """)
            }
            guard bytes.count <= Self.bytesMax else {
                throw problem("is larger than the limit of 1 MiB: name a PEM file.")
            }
            return bytes
        }

        func problem(_ sentence: String) -> LockstepError { file.problem(sentence) }

        private var file: SecurityFile {
            SecurityFile(
                what, at: path, remedy: "Let user \(geteuid()) read it.",
                remedyForLeak: isSecret ? "issue a new certificate for the node." : nil)
        }
    }
#endif
