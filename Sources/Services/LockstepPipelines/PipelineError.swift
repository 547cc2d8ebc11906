import Lockstep

/// The reason why a request has no result, or why a worker cannot serve.
public struct PipelineError: Error, Sendable, Hashable, Codable, CustomStringConvertible {
    /// The kinds of failures.
    public enum Code: String, Sendable, Codable {
        /// A stage has thrown an error for this request. The other requests of its batch are not affected.
        case stageFailed
        /// A stage has rejected the input of this request.
        case badInput
        /// A stream has lost its worker or its dispatcher after its first piece.
        case interrupted
        /// The request was set aside, because ``StageOptions/attempts`` workers have died or hung while they ran it.
        case setAside
        /// The pipeline has refused the request, and no stage has run for it. Try again later.
        case overloaded
        /// The request had no result at its deadline.
        case timedOut
        /// This process and the running pipeline have different graphs, parameters, numbers of arguments or encodings.
        case mismatch
        /// A name, an option or the size of a value is out of bounds.
        case invalid
    }

    /// The most bytes of a message. The error of a stage may be of any length, and travels in one packet with other answers.
    private static let messageBytesMax = 8192

    /// The kind of failure.
    public let code: Code
    /// The cause, and what to do about it.
    public let message: String

    package init(_ code: Code, _ message: String) {
        self.code = code
        self.message = String(decoding: message.utf8.prefix(Self.messageBytesMax), as: UTF8.self)
    }

    static func interrupted(by cause: String) -> PipelineError {
        PipelineError(
            .interrupted, "The stream was interrupted by \(cause). Send the request again, which may give other pieces."
        )
    }

    /// The code and the message.
    public var description: String { "\(code): \(message)" }
}
