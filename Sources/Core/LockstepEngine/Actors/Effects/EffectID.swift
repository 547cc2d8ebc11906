/// The identifier of work that an update has left for later: a timer, a call of another group, or an external effect.
///
/// No other effect gets the same identifier, not even after a restore or in a new cluster. So a receiver can use the
/// identifier to detect an effect that arrives twice.
@Wire
public struct EffectID: Sendable, Hashable, Codable, CustomStringConvertible {
    /// The group whose update requested the effect.
    public let group: GroupID
    let place: Place

    /// The ``UpdateContext/history`` of the update that requested the effect.
    public var history: HistoryID? { place.history }
    /// The ``UpdateContext/version`` of the update that requested the effect.
    public var version: UInt64 { place.version }
    /// The effect's index among the effects of its update, from 0.
    public var index: Int { place.index }

    /// A text form, such as `orders/3f2504e04f8941d3/812/0`: the group, the history, the version and the index.
    public var description: String { "\(group)/\(place)" }

    /// The point in its group's history at which an effect was requested.
    @Wire
    struct Place: Sendable, Hashable, Codable, Comparable, CustomStringConvertible {
        let version: UInt64
        let index: Int
        var history: HistoryID?

        var description: String { history.map { "\($0)/\(version)/\(index)" } ?? "\(version)/\(index)" }

        /// Compares two places of one state. A new history continues the versions of the state that it begins with.
        static func < (one: Place, other: Place) -> Bool {
            (one.version, one.index) < (other.version, other.index)
        }
    }
}

/// A call of another group, or an external effect, that has failed for good, with the reason.
public struct EffectFailure: Sendable, Hashable, Codable, CustomStringConvertible {
    /// The identifier of the call or effect that failed, or of a timer that was skipped with its canary.
    public let id: EffectID
    /// The error's description, cut to 512 bytes.
    public var reason: String {
        switch outcome {
        case .result, .redirected: "The call has no result."
        case .threw(_, let message): message
        case .failed(let code, let message): LockstepError.Code(code) == .methodThrew ? message : "\(code): \(message)"
        }
    }

    /// The error that the called method threw, if its type is `Codable`; otherwise nil.
    ///
    /// ```swift
    /// func effectFailed(_ failure: EffectFailure) {
    ///     if case PaymentError.declined? = failure.error { release(order: orders[failure.id]) }
    /// }
    /// ```
    public var error: (any Error)? { if case .threw(let thrown, _) = outcome { thrown.value } else { nil } }
    package let outcome: EncodedOutcome

    /// Returns nil unless the outcome is a failure.
    init?(_ id: EffectID, _ outcome: EncodedOutcome) {
        switch outcome {
        case .result, .redirected: return nil
        case .threw, .failed: self.outcome = outcome
        }
        self.id = id
    }

    /// A text form, such as `orders/3f2504e04f8941d3/812/0: insufficientFunds`.
    public var description: String { "\(id): \(reason)" }

}

/// The result of a call of another group.
@_spi(Services)
public struct EffectResult: Sendable {
    /// The identifier that the call returned when an update left it.
    public let id: EffectID
    package let bytes: [UInt8]

    /// Returns the result of the called method.
    ///
    /// - Throws: An error if the method returns nothing, or a value of another type.
    public func value<Value: Decodable>(as type: Value.Type = Value.self) throws -> Value {
        try WireReader.value(in: bytes)
    }
}

extension EncodedOutcome {
    /// Creates the outcome of a failed effect. Its description is cut, so that the smallest ring can carry it.
    init(reason: String, thrown: ThrownError? = nil, code: LockstepError.Code = .methodThrew) {
        let message = String(decoding: reason.utf8.prefix(512), as: UTF8.self)
        self = thrown.map { .threw($0, message: message) } ?? .failed(code: code.description, message: message)
    }

    /// Creates the outcome of code that has thrown an error.
    package init(thrown error: any Error) { self.init(ofDeferred: EncodedAnswer(failure: error)) }

    /// Creates the outcome of a call that is not answered by the replica that its caller has asked.
    init(ofDeferred answer: EncodedAnswer) {
        self.init(answer)
        guard case .failure(let error) = answer else { return }
        switch self {
        case .result, .redirected: break
        case .threw(let thrown, _): self.init(reason: "\(error.cause ?? error)", thrown: thrown)
        case .failed(let code, let message):
            let isThrown = error.code == .methodThrew
            self.init(reason: isThrown ? "\(error.cause ?? error)" : message, code: LockstepError.Code(code))
        }
    }
}
