import LockstepStreams

/// An error as a client gets it. Only some responses have room for the message.
struct Refusal: Error {
    let code: ErrorCode
    let message: String

    init(_ code: ErrorCode, _ message: String) {
        self.code = code
        self.message = message
    }

    init(_ error: StreamError) { self.init(ErrorCode(error), error.description) }

    static let noTransactions = Refusal(
        .transactionalIDAuthorizationFailed, "Lockstep has no Kafka transactions. Remove the setting transactional.id.")
}

extension Result {
    var value: Success? { if case .success(let value) = self { value } else { nil } }

    var failure: Failure? { if case .failure(let error) = self { error } else { nil } }
}
