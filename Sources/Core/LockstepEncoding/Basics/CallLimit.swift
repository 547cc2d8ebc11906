/// The limit of each queue in which calls wait.
package enum CallLimit {
    package static let waitingMax = 1 << 18

    /// Returns the error for one more call in a queue of `count`; nil if the queue has room.
    @inline(__always)
    package static func refusal(at count: Int, waitingFor cause: @autoclosure () -> String) -> LockstepError? {
        guard count >= waitingMax else { return nil }
        return LockstepError(
            .overloaded, "\(waitingMax) calls wait for \(cause()), which is the limit. Make fewer calls at once.")
    }
}
