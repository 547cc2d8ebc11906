import Glibc
import LockstepFabric

/// A file with a key or a certificate, whose errors name the file and the next step.
package struct SecurityFile {
    /// The file's name in errors, such as "The cluster's key".
    private let title: String
    private let path: String
    /// The next step if the file cannot be read, as a sentence.
    private let remedy: String
    /// The next step if the file's secret may have leaked, as the end of a sentence; nil if every user may read the file.
    private let remedyForLeak: String?

    package init(_ title: String, at path: String, remedy: String, remedyForLeak: String?) {
        self.title = title
        self.path = path
        self.remedy = remedy
        self.remedyForLeak = remedyForLeak
    }

    /// Returns the file's bytes, up to a limit; nil if there is no such file. Throws if another user can read a secret.
    package func read(upTo countMax: Int) throws(LockstepError) -> [UInt8]? {
        let refusal: LockstepError
        do {
            let file = try InputFile(path, waitsForWriter: false)
            guard let error = objection(to: try file.status()) else { return try file.readToEnd(upTo: countMax) }
            refusal = error
        } catch {
            if error.step == .opened, error.code == ENOENT { return nil }
            throw failed(error.step.rawValue, code: error.code)
        }
        throw refusal
    }

    /// Returns the error for a file of the wrong type, owner or permissions; nil if the file may be used.
    private func objection(to status: stat) -> LockstepError? {
        guard status.st_mode & S_IFMT == S_IFREG else { return problem("is not a file: name one.") }
        guard let remedyForLeak else { return nil }
        guard [0, geteuid()].contains(status.st_uid) else {
            return problem(
                """
                belongs to user \(status.st_uid), but this process runs as user \(geteuid()). Use a key that this user \
                owns.
                """)
        }
        guard status.st_mode & (S_IRWXG | S_IRWXO) == 0 else {
            return problem(
                """
                may be read or written by other users. Run `chmod 600 \(path)` or, if the key may have leaked, \
                \(remedyForLeak)
                """)
        }
        return nil
    }

    /// Returns the error for a system call that has failed with an `errno`.
    package func failed(_ verb: String, code: Int32) -> LockstepError {
        problem("cannot be \(verb): \(String(cString: strerror(code))). \(remedy)")
    }

    /// Returns an error whose message is the file's title and path, followed by the rest of a sentence.
    package func problem(_ sentence: String) -> LockstepError {
        LockstepError(.invalidConfiguration, "\(title) \(path) \(sentence)")
    }
}
