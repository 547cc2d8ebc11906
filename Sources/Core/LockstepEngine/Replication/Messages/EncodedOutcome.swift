/// The outcome of a call whose caller is in another process or group, as the replicas keep and send it.
@Wire
package enum EncodedOutcome: Codable, Sendable, Hashable {
    /// The call's encoded result.
    case result([UInt8])
    /// The call threw, or its result is not available.
    case failed(code: String, message: String)
    /// The call threw an error that can be encoded. The message is for clients without its type.
    case threw(ThrownError, message: String)
    /// The call has not run here.
    case redirected(Redirection)

    private static let messageBytesMax = 2_000

    /// Converts a replica's answer.
    package init(_ answer: EncodedAnswer) {
        switch answer {
        case .success(let bytes):
            self = .result(bytes)
        case .failure(let error):
            if let redirection = error.cause as? Redirection {
                self = .redirected(redirection)
                return
            }
            let message = String(decoding: error.message.utf8.prefix(Self.messageBytesMax), as: UTF8.self)
            if error.code == .methodThrew, let thrown = error.cause.flatMap(ThrownError.init) {
                self = .threw(thrown, message: message)
                return
            }
            // An error that kept the method from running has a code of its own.
            let cause = error.cause as? LockstepError ?? error
            // Only the code travels, so it must not claim that a method has had no effect.
            let code = cause.mayHaveRun == LockstepError(cause.code, "").mayHaveRun ? cause.code : .methodThrew
            self = .failed(code: code.description, message: message)
        }
    }

    /// The outcome that replaces a result that the replicas have no room to keep.
    static let notKept = EncodedOutcome.failed(
        code: LockstepError.Code.noAnswer.description,
        message: """
            The update has run, but its result is lost: the replicas had no room to keep it for the client. Do not \
            repeat the update.
            """)

    /// The beginning of the message for a result that cannot be encoded.
    static let unencodableResult = "The method has run, but its result cannot be encoded"

    /// True if the method has returned without an error, even if its result cannot be encoded.
    var hasReturned: Bool {
        switch self {
        case .result: true
        case .failed(_, let message): message.hasPrefix(Self.unencodableResult)
        case .threw, .redirected: false
        }
    }

    /// Returns the outcome, with an error in place of a result that exceeds a limit.
    package func limited(to limit: ValueLimit) -> EncodedOutcome {
        limit.refusal(ofResult: byteCount).map { .failed(code: $0.code.description, message: $0.message) } ?? self
    }

    package var isValid: Bool {
        switch self {
        case .result, .redirected: true
        case .failed(let code, let message): code.fitsName && message.fitsSentence
        case .threw(let error, let message): error.type.fitsSentence && message.fitsSentence
        }
    }

    /// The approximate size in memory.
    package var byteCount: Int {
        switch self {
        case .result(let bytes): bytes.count
        case .redirected: 16
        case .failed(let code, let message): code.utf8.count + message.utf8.count
        case .threw(let error, let message): error.type.utf8.count + error.bytes.count + message.utf8.count
        }
    }

    /// The result, encoded, or why there is none.
    package var answer: EncodedAnswer {
        switch self {
        case .result(let bytes): .success(bytes)
        case .failed(let code, let message): .failure(LockstepError(LockstepError.Code(code), message))
        case .threw(let error, let message): .failure(error.lockstepError(message))
        case .redirected(let redirection): EncodedAnswer(failure: redirection)
        }
    }

    /// The result, encoded.
    ///
    /// - Throws: The method's error, if that is known here, or a ``LockstepError``.
    package var value: [UInt8] {
        get throws {
            do {
                return try answer.get()
            } catch {
                throw error.code == .methodThrew ? error.cause ?? error : error
            }
        }
    }
}

/// The answer of a shard that cannot run a call now. `LockstepShards` follows it, so callers see it only if they call one shard directly.
@Wire
package enum Redirection: Error, Codable, Sendable, Hashable, CustomStringConvertible {
    /// The call has not run, and its key has moved towards the shard with this index.
    case moved(to: Int)
    /// The query has not run, because an update or a move holds one of its keys.
    case busy
    /// The update will run later, and its caller can ask about it with this ticket.
    case postponed(ticket: Int64)
    /// A direct update has not run, and no later update of its generation will. The answer has the present generation, and the call
    /// with its keys, so that a caller need not keep its calls.
    case refused(generation: UInt16, EncodedCall, keys: [UInt64])

    package var description: String {
        let advice = "Call the handle that `host(_:shards:)` or `client.shards` returns, instead of one shard."
        guard case .postponed = self else {
            return "The shard cannot serve the key now, so the call did not run. \(advice)"
        }
        return "The update will run later, perhaps in another shard. \(advice)"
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

    init(type: String, bytes: [UInt8]) {
        self.type = type
        self.bytes = bytes
    }

    /// Returns a `methodThrew` error that has this error: as its cause if the type is known here, and encoded otherwise.
    fileprivate func lockstepError(_ message: String) -> LockstepError {
        var error = LockstepError(.methodThrew, message, cause: value)
        if error.cause == nil { error.encodedError = (type, bytes) }
        return error
    }

    /// The error; nil if this program lacks its type, or has a different type of that name.
    var value: (any Error)? {
        guard MangledName.isDeclaredType(type), let type = _typeByName(type) as? any (Error & Decodable).Type else {
            return nil
        }
        // The call fails in any case, with the error's description.
        return try? bytes.withUnsafeBytes { bytes in
            var reader = WireReader(bytes)
            let error = try reader.read(type)
            try reader.finish()
            return error
        }
    }
}
