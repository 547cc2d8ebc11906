/// An update whose arguments a replica cannot decode. That replica does not receive it, and its sender drops it when the
/// view ends.
package struct RefusedUpdate: Codable, Sendable {
    let view: UInt64
    let position: UInt64
    /// A sentence that names the member, the method and the error.
    let reason: String

    /// The message that takes the update's place in the next view, so that the sender's later calls keep their numbers.
    static let placeholder: [UInt8] = [0]

    /// Returns the error for the caller of the update.
    func error(for payload: UnsafeRawBufferPointer) -> LockstepError {
        // The call of another group may be a repetition. It is tried again until all replicas can decode it.
        LockstepError(
            CallHeader(payload)?.kind == .forwarded ? .methodUnavailable : .decodingFailed,
            "\(reason). The call ran on no replica. Bring all members to a release that accepts it.")
    }
}
