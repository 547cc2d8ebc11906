import Glibc

/// The reason why a child process could not be started or watched.
public struct ProcessError: Error, CustomStringConvertible, Sendable {
    /// The attempted operation and the system's error.
    public let description: String

    init(_ description: String) { self.description = description }

    /// Describes a failed operation by its error number, which may be negative.
    init(doing what: String, _ number: Int32) {
        description = "Could not \(what): \(String(cString: strerror(abs(number))))."
    }
}
