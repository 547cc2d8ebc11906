/// A node's limit on the encoded size of a call or a result: ``NodeConfiguration/valueLimitBytes``.
struct ValueLimit: Sendable {
    static let usual = ValueLimit(bytes: 256 << 20)
    /// The limits that a node may have.
    static let range = 1 << 16...1 << 30
    /// The limit of the messages that must arrive, whatever the node's setting is.
    static let largest = ValueLimit(bytes: range.upperBound)

    let bytes: Int

    /// Throws if a call exceeds the limit.
    @inline(__always)
    func check(call size: Int) throws(LockstepError) { if size > bytes { throw refusal(ofCall: "\(size)") } }

    func refusal(ofCall size: String) -> LockstepError {
        LockstepError(
            .messageTooLarge,
            "The call takes \(size) bytes, and was not sent: the node's `valueLimitBytes` is \(bytes). Raise that setting, or split the call."
        )
    }

    /// Returns the error for a result that cannot be sent; nil if it is within the limit.
    func refusal(ofResult size: Int) -> LockstepError? {
        guard size > bytes else { return nil }
        return LockstepError(
            .resultTooLarge,
            "The method has run, and its result takes \(size) bytes: the member's `valueLimitBytes` is \(bytes). Raise that setting, or return less."
        )
    }
}
