/// The identity of an update, by which any member or client can ask for its outcome: ``Group/outcome(of:)``.
public struct CallID: Sendable, Hashable, Codable, CustomStringConvertible {
    package enum Origin: Hashable, Codable {
        case member(MessageID)
        /// The update with a number in a client's session.
        case client(SessionKey, sequence: UInt64)
    }

    package let origin: Origin

    package init(_ origin: Origin) { self.origin = origin }

    /// For a member's call the view, the rank and the number, such as `1/2/40`; for a client's the session and the number.
    public var description: String {
        switch origin {
        case .member(let message): "\(message.view)/\(message.rank)/\(message.number)"
        case .client(let session, let sequence): "\(session)/\(sequence)"
        }
    }
}

/// The identity of a member's message.
package struct MessageID: Sendable, Hashable, Codable {
    /// The view in which the message was sent.
    package let view: UInt64
    /// The rank of the sender.
    package let rank: Int
    /// The incarnation of the sender. Views and ranks begin anew in each cluster, and a durable group outlives its cluster.
    package let sender: UInt64
    /// The number among the sender's messages in the group and view, from 0.
    package let number: UInt64

    package init(view: UInt64, rank: Int, sender: UInt64, number: UInt64) {
        self.view = view
        self.rank = rank
        self.sender = sender
        self.number = number
    }
}

/// The fate of an update.
public enum CallOutcome: Sendable, Hashable, Codable {
    /// The call has been executed here, and is or will be on every member that stays.
    case executed
    /// The call is still in progress.
    case pending
    /// The call was not executed and will not be, so it is safe to make the call again.
    case notExecuted
    /// The group cannot tell: the call was sent too long ago, its client's session has ended, or the group stopped
    /// before the call arrived.
    case unknown
}
