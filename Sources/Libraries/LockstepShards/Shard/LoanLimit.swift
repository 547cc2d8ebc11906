/// The most bytes that a call may borrow from shards. It is no setting, because all replicas must decide alike.
enum LoanLimit {
    case usual
    /// The call itself says for how many bytes its node has memory.
    case memory(bytes: Int)

    var bytes: Int { if case .memory(let bytes) = self { bytes } else { 256 << 20 } }

    /// The limit of one entry. Under a limit of memory, even the encoding of a large entry may not fit.
    var ofEntry: KeyedMapVisit.SizeLimit { if case .memory(let bytes) = self { .stopAbove(bytes) } else { .message } }

    var error: LockstepError {
        switch self {
        case .usual:
            LockstepError(
                .messageTooLarge,
                "The method did not run, because it would borrow more than \(bytes) bytes from shards. Name fewer keys."
            )
        case .memory:
            LockstepError(
                .messageTooLarge,
                "The call did not run, because its node has memory to copy only \(bytes) bytes or \(bytes / KeyedMapVisit.bytesPerElement) elements between shards. Give its keys one hash tag, or add memory."
            )
        }
    }
}

extension ShardUpdate {
    func loanLimit(of call: EncodedCall) -> LoanLimit {
        // A call that cannot be decoded gets that error when it runs.
        guard let bytes = try? (instance as? any CallSplitter)?.runLoanBytesMax(call), bytes < LoanLimit.usual.bytes
        else { return .usual }
        return .memory(bytes: max(0, bytes))
    }
}
