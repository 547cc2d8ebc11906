/// The identity of an update, by which any member or client can ask for its outcome: ``ActorHandle/outcome(of:)``.
public struct CallID: Sendable, Hashable, Codable, CustomStringConvertible {
    /// The fate of an update.
    public enum Outcome: Sendable, Hashable, Codable {
        /// The call has been executed here, and is or will be on every member that stays.
        case executed
        /// The call is still in progress.
        case pending
        /// The call was not executed and will not be, so it is safe to make the call again.
        case notExecuted
        /// The group cannot tell: the call was sent too long ago, its client's session has ended, the group stopped
        /// before the call arrived, or a shard may have passed the call on.
        case unknown
    }

    package enum Origin: Hashable, Codable {
        case member(MessageID)
        /// The update with a number in a client's session.
        case client(SessionKey, sequence: UInt64)
        /// A call by key that its shard has accepted as a transaction.
        case ticket(Int64)
    }

    /// The shard to which a call by key was last sent.
    package struct Route: Hashable, Codable {
        package let shard: Int
        /// The slot by which the call was routed; nil if the call went straight into the shard's ring.
        package let slot: Int?

        package init(shard: Int, slot: Int?) {
            self.shard = shard
            self.slot = slot
        }
    }

    package let origin: Origin
    /// Nil for the call of a group.
    package let route: Route?

    package init(_ origin: Origin, route: Route? = nil) {
        self.origin = origin
        self.route = route
    }

    /// For a member's call the view, the rank and the number, such as `1/2/40`; for a client's the session and the number.
    public var description: String {
        switch origin {
        case .member(let message): "\(message.view)/\(message.rank)/\(message.number)"
        case .client(let session, let sequence): "\(session)/\(sequence)"
        case .ticket(let number): "ticket \(number)"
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
