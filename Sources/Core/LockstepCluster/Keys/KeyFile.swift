import Glibc

/// A file with a key that only its owner can read.
package struct KeyFile {
    package let path: String
    /// The allowed sizes of the key, in bytes.
    package let sizes: ClosedRange<Int>
    /// The key's name in errors, and the next step if it cannot be read.
    package var title = "The cluster's key"
    package var remedy = otherWay

    package init(
        path: String, sizes: ClosedRange<Int>, title: String = "The cluster's key", remedy: String = Self.otherWay
    ) {
        self.path = path
        self.sizes = sizes
        self.title = title
        self.remedy = remedy
    }

    /// Returns the key, which is the whole file.
    func read() throws(LockstepError) -> [UInt8] {
        guard let bytes = try readIfThere() else {
            throw problem(
                """
                does not exist. Make one with `(umask 077; head -c 32 /dev/urandom > \(path))`, and give it to all \
                nodes.
                """
            )
        }
        return bytes
    }

    /// Returns the key; nil if there is no such file.
    package func readIfThere() throws(LockstepError) -> [UInt8]? {
        // Non-blocking, so that opening a pipe does not wait for a writer.
        let number = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard number >= 0 else {
            if errno == ENOENT { return nil }
            throw failed("opened")
        }
        let file = Descriptor(owning: number)
        return try withExtendedLifetime(file) { () throws(LockstepError) in
            try check(number)
            var bytes = [UInt8](repeating: 0, count: sizes.upperBound + 1)
            let count = Glibc.read(number, &bytes, bytes.count)
            guard count >= 0 else { throw failed("read") }
            guard sizes.contains(count) else { throw wrongSize }
            return Array(bytes.prefix(count))
        }
    }

    private func check(_ number: Int32) throws(LockstepError) {
        var status = stat()
        guard fstat(number, &status) == 0 else { throw failed("examined") }
        guard status.st_mode & S_IFMT == S_IFREG else { throw problem("is not a file: name one.") }
        guard [0, geteuid()].contains(status.st_uid) else {
            throw problem(
                """
                belongs to user \(status.st_uid), but this process runs as user \(geteuid()). Use a key that this user \
                owns.
                """
            )
        }
        guard status.st_mode & (S_IRWXG | S_IRWXO) == 0 else {
            throw problem(
                """
                may be read or written by other users. Run `chmod 600 \(path)` or, if the key may have leaked, put \
                another key there and restart all nodes.
                """
            )
        }
    }

    // MARK: - Errors

    private var wrongSize: LockstepError {
        let size = sizes.count == 1 ? "\(sizes.lowerBound)" : "\(sizes.lowerBound) to \(sizes.upperBound)"
        return problem("does not have \(size) bytes. Replace it with a key of that size, and restart all nodes.")
    }

    /// Returns the error for a failed system call, with the text of `errno`.
    func failed(_ what: String) -> LockstepError {
        problem("cannot be \(what): \(String(cString: strerror(errno))). \(remedy)")
    }

    package func problem(_ sentence: String) -> LockstepError {
        LockstepError(.invalidConfiguration, "\(title) \(path) \(sentence)")
    }

    static let otherWay =
        "Name a folder that this user may write in XDG_STATE_HOME, or give all nodes a key in `NodeConfiguration.key`."
}
