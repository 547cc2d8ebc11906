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
        // One byte more than the largest key reveals a file that is too long.
        guard let bytes = try file.read(upTo: sizes.upperBound + 1) else { return nil }
        guard sizes.contains(bytes.count) else { throw wrongSize }
        return bytes
    }

    private var file: SecurityFile {
        SecurityFile(title, at: path, remedy: remedy, remedyForLeak: "put another key there and restart all nodes.")
    }

    // MARK: - Errors

    private var wrongSize: LockstepError {
        let size = sizes.count == 1 ? "\(sizes.lowerBound)" : "\(sizes.lowerBound) to \(sizes.upperBound)"
        return problem("does not have \(size) bytes. Replace it with a key of that size, and restart all nodes.")
    }

    /// Returns the error for a failed system call, with the text of `errno`.
    func failed(_ verb: String) -> LockstepError {
        let code = errno
        return file.failed(verb, code: code)
    }

    package func problem(_ sentence: String) -> LockstepError { file.problem(sentence) }

    static let otherWay =
        "Name a folder that this user may write in XDG_STATE_HOME, or give all nodes a key in `NodeConfiguration.key`."
}
