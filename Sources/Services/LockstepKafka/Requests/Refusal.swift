import Lockstep
import LockstepStreams

/// An error as a client gets it. Only some responses have room for the message.
struct Refusal: Error {
    let code: ErrorCode
    let message: String

    init(_ code: ErrorCode, _ message: String) {
        self.code = code
        self.message = message
    }

    /// Returns nil for a failure of the cluster.
    init?(_ error: any Error) {
        switch error {
        case let refusal as Refusal: self = refusal
        case let error as StreamError: self.init(ErrorCode(error), error.description)
        case let error as LockstepError where error.code == .overloaded: self.init(.storageError, error.message)
        default: return nil
        }
    }

    /// Returns the error of one partition. After the failure of a shard, a client asks for the partition's leader and tries again.
    init(ofPartition error: any Error) {
        let hasNotRun = (error as? LockstepError)?.mayHaveRun == false
        self = Refusal(error) ?? Refusal(hasNotRun ? .notLeaderOrFollower : .requestTimedOut, "\(error)")
    }
}

extension Result where Failure == Refusal {
    var code: ErrorCode { failure?.code ?? .none }
}

extension Result {
    var value: Success? { if case .success(let value) = self { value } else { nil } }

    var failure: Failure? { if case .failure(let error) = self { error } else { nil } }
}
