/// An error of a coordination primitive, with its remedy.
///
/// A failure of the cluster itself is a `LockstepError`, here as everywhere.
public struct CoordinationError: Error, Codable, Sendable, Hashable, CustomStringConvertible {
    /// The kind of error. Later releases may add kinds.
    public let code: Code
    /// Sentences that name the cause and the remedy.
    public let message: String

    init(_ code: Code, _ message: String) { (self.code, self.message) = (code, message) }

    /// The message, with its code.
    public var description: String { "\(code): \(message)" }

    /// A kind of error.
    public struct Code: Codable, Hashable, Sendable, CustomStringConvertible {
        /// The name of the kind, as in the source.
        public let description: String

        private init(_ name: String) { description = name }

        /// The request was not granted before the deadline. It holds nothing, and no longer waits.
        public static let timedOut = Code("timedOut")
        /// A task asks for a resource that it holds already, and would wait for itself.
        public static let reentrant = Code("reentrant")
        /// The process was out of touch with the others for so long that they may have given away its holds.
        public static let lost = Code("lost")
        /// A party that others waited for at a barrier has gone.
        public static let broken = Code("broken")
        /// Members use one name with different numbers.
        public static let differs = Code("differs")
        /// More parties want to take part than there is room for.
        public static let full = Code("full")
        /// An item was tried as often as it may be, and is not done.
        public static let failed = Code("failed")
        /// A number is out of its bounds.
        public static let invalid = Code("invalid")
    }
}

extension CoordinationError {
    static func differs(_ key: String, _ known: Int, _ asked: Int) -> CoordinationError {
        CoordinationError(
            .differs,
            """
            "\(key)" is in use with \(known), and was asked for with \(asked). Use one number for one name on all members.
            """
        )
    }

    package static func timedOut(_ key: String, after timeout: Duration) -> CoordinationError {
        CoordinationError(
            .timedOut,
            """
            "\(key)" was not available within \(timeout): other tasks hold it or have not arrived, or the cluster does not \
            answer. Try again, or wait longer.
            """
        )
    }

    static func broken(_ key: String) -> CoordinationError {
        CoordinationError(.broken, "A party that waited at \"\(key)\" is gone. All parties must wait again.")
    }

    package static func lost(_ key: String) -> CoordinationError {
        CoordinationError(
            .lost,
            """
            This process was cut off from the cluster or has lost its session, so "\(key)" may have another holder. \
            The last writes with its token may have been refused.
            """
        )
    }

    static func reentrant(_ key: String) -> CoordinationError {
        CoordinationError(
            .reentrant,
            """
            This task or a task that started it holds "\(key)" already, and would wait for itself. Acquire it only \
            once, or wait for it in a `Task.detached`.
            """
        )
    }
}
