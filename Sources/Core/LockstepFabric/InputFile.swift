import Glibc

/// A small file that is open for reading, such as a key, a list of settings or a file of the kernel.
package struct InputFile: ~Copyable {
    /// A system call on the file that has failed.
    package struct Failure: Error {
        /// The step that has failed. The raw value completes the sentence "The file cannot be …".
        package enum Step: String, Sendable {
            case opened, examined, read
        }

        package let step: Step
        /// The value of `errno`.
        package let code: Int32

        /// The system's text for ``code``.
        package var reason: String { String(cString: strerror(code)) }
    }

    /// The bytes that ``readToEnd(upTo:)`` asks for in one system call.
    private static let partBytes = 16 << 10

    private let descriptor: Int32

    /// Opens a file.
    ///
    /// - Parameter waitsForWriter: False if the file must not block the thread when it is a pipe.
    package init(_ path: String, waitsForWriter: Bool = true) throws(Failure) {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC | (waitsForWriter ? 0 : O_NONBLOCK))
        guard descriptor >= 0 else { throw Failure(step: .opened, code: errno) }
        self.descriptor = descriptor
    }

    deinit { close(descriptor) }

    /// Returns the file's type, owner and permissions.
    package func status() throws(Failure) -> stat {
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { throw Failure(step: .examined, code: errno) }
        return status
    }

    /// Returns the next bytes, with one system call; none at the end of the file. A pipe gives the bytes that it has now.
    package func read(upTo countMax: Int) throws(Failure) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: countMax)
        let count = Glibc.read(descriptor, &bytes, countMax)
        guard count >= 0 else { throw Failure(step: .read, code: errno) }
        return Array(bytes.prefix(count))
    }

    /// Returns the rest of the file, or its next `countMax` bytes if the rest is longer.
    package func readToEnd(upTo countMax: Int = .max) throws(Failure) -> [UInt8] {
        var bytes: [UInt8] = []
        while bytes.count < countMax {
            let part = try read(upTo: min(Self.partBytes, countMax - bytes.count))
            if part.isEmpty { break }
            bytes += part
        }
        return bytes
    }
}
