/// The outcome of a client's update, as the replicas keep and send it.
@Wire
package enum ClientOutcome: Codable, Sendable, Hashable {
    /// The call's encoded result.
    case result([UInt8])
    /// The call threw, or its result is not available.
    case failed(code: String, message: String)
    /// The call threw an error that can be encoded. The message is for clients without its type.
    case threw(ThrownError, message: String)

    private static let messageBytesMax = 2_000

    /// Converts a replica's answer.
    init(_ answer: EncodedAnswer) {
        switch answer {
        case .success(let bytes):
            self = .result(bytes)
        case .failure(let error):
            let message = String(decoding: error.message.utf8.prefix(Self.messageBytesMax), as: UTF8.self)
            if error.code == .methodThrew, let thrown = error.cause.flatMap(ThrownError.init) {
                self = .threw(thrown, message: message)
                return
            }
            // An error that kept the method from running has a code of its own.
            let code = (error.cause as? LockstepError)?.code ?? error.code
            self = .failed(code: code.description, message: message)
        }
    }

    /// The outcome that replaces a result that the replicas have no room to keep.
    static let notKept = ClientOutcome.failed(
        code: LockstepError.Code.noAnswer.description,
        message: """
            The update has run, but its result is lost: the replicas had no room to keep it for the client. Do not \
            repeat the update.
            """)

    /// Returns the outcome, with an error in place of a result that exceeds a limit.
    func limited(to limit: ValueLimit) -> ClientOutcome {
        limit.refusal(ofResult: byteCount).map { .failed(code: $0.code.description, message: $0.message) } ?? self
    }

    var isValid: Bool {
        switch self {
        case .result: true
        case .failed(let code, let message): code.fitsName && message.fitsSentence
        case .threw(let error, let message): error.type.fitsSentence && message.fitsSentence
        }
    }

    /// The approximate size in memory.
    var byteCount: Int {
        switch self {
        case .result(let bytes): bytes.count
        case .failed(let code, let message): code.utf8.count + message.utf8.count
        case .threw(let error, let message): error.type.utf8.count + error.bytes.count + message.utf8.count
        }
    }

    /// The result, encoded, or why there is none.
    var answer: EncodedAnswer {
        switch self {
        case .result(let bytes): .success(bytes)
        case .failed(let code, let message): .failure(LockstepError(LockstepError.Code(code), message))
        case .threw(let error, let message): .failure(LockstepError(.methodThrew, message, cause: error.value))
        }
    }

    /// The result, encoded.
    ///
    /// - Throws: The method's error, if that is known here, or a ``LockstepError``.
    var value: [UInt8] {
        get throws {
            do {
                return try answer.get()
            } catch {
                throw error.code == .methodThrew ? error.cause ?? error : error
            }
        }
    }
}

/// An error of a user's type, on its way to another process.
@Wire
package struct ThrownError: Codable, Sendable, Hashable {
    /// The name by which Swift finds the type.
    let type: String
    let bytes: [UInt8]

    private static let bytesMax = 1 << 15

    /// Returns nil if the error cannot be encoded, or is too large.
    init?(_ error: any Error) {
        guard let error = error as? any Error & Codable, let type = _mangledTypeName(Swift.type(of: error)),
            let bytes = TypeDescriber.encoded(error), bytes.count <= Self.bytesMax, type.fitsSentence
        else { return nil }
        self.init(type: type, bytes: bytes)
    }

    init(type: String, bytes: [UInt8]) { (self.type, self.bytes) = (type, bytes) }

    /// The error; nil if this program lacks its type, or has a different type of that name.
    var value: (any Error)? {
        guard let type = _typeByName(type) as? any (Error & Decodable).Type else { return nil }
        return try? bytes.withUnsafeBytes { bytes in
            var reader = WireReader(bytes)
            let error = try reader.read(type)
            try reader.finish()
            return error
        }
    }
}

/// A member's answer to a client's request, with its place in the group's order.
@Wire
package struct ClientAnswer: Sendable, Hashable, Codable {
    /// The group's version at the request's position; 0 if the request was not ordered.
    let version: UInt64
    let outcome: ClientOutcome
}
