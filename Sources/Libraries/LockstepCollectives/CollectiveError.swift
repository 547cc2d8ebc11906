/// The failure of a collective operation.
public struct CollectiveError: Error, Sendable, Hashable, Codable, CustomStringConvertible {
    /// The kinds of failures.
    public enum Code: String, Sendable, Codable {
        /// The participants have called different operations, or have passed different types or counts. All of them get the same error,
        /// and the team goes on.
        case mismatch
        /// The root of the operation is gone, or more participants than ``Team/Options/onLoss`` and ``Team/Options/minimumSize`` allow. All survivors get the
        /// same error, and the team goes on without the lost participants.
        case participantLost
        /// The input of a participant is too large for a call. All participants get the same error, and the team goes on.
        case inputTooLarge
        /// This participant is no longer in the team. The others may have finished the operation. Join again.
        case removed
        /// The team has not formed, has not admitted this participant, or has not answered in time.
        case timedOut
        /// An argument or the state of this participant does not allow the call. No other participant notices it.
        case invalid
    }

    /// The kind of failure.
    public let code: Code
    /// The cause, and what to do about it.
    public let message: String

    package init(_ code: Code, _ message: String) {
        self.code = code
        self.message = message
    }

    /// The code and the message.
    public var description: String { "\(code): \(message)" }

    static func removed(from team: String) -> CollectiveError {
        CollectiveError(
            .removed,
            """
            This participant is no longer in the team "\(team)": it has left, was late by more than the team's `timeout`, or has lost \
            its membership or its session. Join the team again.
            """)
    }
}
