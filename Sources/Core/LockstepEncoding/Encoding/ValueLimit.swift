/// A node's limit on the encoded size of a call or a result: ``NodeConfiguration/valueLimitBytes``.
package struct ValueLimit: Sendable {
    package static let usual = ValueLimit(bytes: 256 << 20)
    /// The limits that a node may have.
    package static let range = 1 << 16...1 << 30
    /// The limit of the messages that must arrive, whatever the node's setting is.
    package static let largest = ValueLimit(bytes: range.upperBound)

    package let bytes: Int

    package init(bytes: Int) {
        self.bytes = bytes
    }

    /// Throws if a call exceeds the limit.
    @inline(__always)
    package func check(call size: Int) throws(LockstepError) { if size > bytes { throw refusal(ofCall: "\(size)") } }

    package func refusal(ofCall size: String) -> LockstepError {
        LockstepError(
            .messageTooLarge,
            "The call takes \(size) bytes, and was not sent: the node's `valueLimitBytes` is \(bytes). Raise that setting, or split the call."
        )
    }

    /// Returns the error for a result that cannot be sent; nil if it is within the limit.
    package func refusal(ofResult size: Int) -> LockstepError? {
        guard size > bytes else { return nil }
        return LockstepError(
            .resultTooLarge,
            "The method has run, and its result takes \(size) bytes: the member's `valueLimitBytes` is \(bytes). Raise that setting, or return less."
        )
    }
}
