#if TLS
    import Glibc
    import LockstepControl

    /// One of the files that a node needs for TLS.
    struct PEMFile {
        private static let bytesMax = 1 << 20

        /// The file's description in error messages.
        let what: String
        let path: String
        /// True if the file must be readable by its owner only.
        var isSecret = false

        func read() throws(LockstepError) -> [UInt8] {
            // Non-blocking, so that opening a pipe does not wait for a writer.
            let number = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
            guard number >= 0 else {
                guard errno == ENOENT else { throw failed("opened") }
                throw problem(
                    """
                    does not exist. Make a folder for this node with `lockstep certificate node`, and name it in \
                    `.tcp(.tls(.folder("…")))`, or in the setting LOCKSTEP_SECURITY as `tls:FOLDER`.
                    """)
            }
            let file = Descriptor(owning: number)
            return try withExtendedLifetime(file) { () throws(LockstepError) in
                var status = stat()
                guard fstat(number, &status) == 0 else { throw failed("examined") }
                guard status.st_mode & S_IFMT == S_IFREG else { throw problem("is not a file: name one.") }
                if isSecret { try check(status) }
                return try readAll(number)
            }
        }

        private func check(_ status: stat) throws(LockstepError) {
            guard [0, geteuid()].contains(status.st_uid) else {
                throw problem(
                    """
                    belongs to user \(status.st_uid), but this process runs as user \(geteuid()). Use a key that this \
                    user owns.
                    """
                )
            }
            guard status.st_mode & (S_IRWXG | S_IRWXO) == 0 else {
                throw problem(
                    """
                    may be read or written by other users. Run `chmod 600 \(path)` or, if the key may have leaked, \
                    issue a new certificate for the node.
                    """)
            }
        }

        private func readAll(_ number: Int32) throws(LockstepError) -> [UInt8] {
            var all: [UInt8] = []
            var part = [UInt8](repeating: 0, count: 1 << 14)
            while true {
                let count = Glibc.read(number, &part, part.count)
                guard count >= 0 else { throw failed("read") }
                guard count > 0 else { return all }
                all += part.prefix(count)
                guard all.count <= Self.bytesMax else {
                    throw problem("is larger than the limit of 1 MiB: name a PEM file.")
                }
            }
        }

        private func failed(_ verb: String) -> LockstepError {
            problem("cannot be \(verb): \(String(cString: strerror(errno))). Let user \(geteuid()) read it.")
        }

        func problem(_ sentence: String) -> LockstepError {
            LockstepError(.invalidConfiguration, "\(what) \(path) \(sentence)")
        }
    }
#endif
