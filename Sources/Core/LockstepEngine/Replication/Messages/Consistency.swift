/// The trade-off between the updates that a query may miss and its speed.
///
/// ```swift
/// let exact = try await inventory.quantity(of: "bolt")
/// let quick = try await inventory.reading(.local).quantity(of: "bolt")
/// ```
public enum Consistency: Sendable, Hashable {
    /// The query sees every update whose result any caller had before it began, whatever clocks and networks do. It
    /// takes one round with all members, which all waiting queries share.
    case linearizable
    /// The query is linearizable without a round, while the other members have promised not to go on without this one.
    ///
    /// It relies on clocks: that they do not stop, and that none goes a tenth faster than another. Virtual machines
    /// that are suspended may break that, and then a query may miss updates. While there is no such promise, as for a
    /// moment after each change of views, a query runs as ``linearizable``.
    ///
    /// This is the default of sharded actors. In a durable shard, a query by key waits only for the updates of its own keys.
    case leased
    /// The query sees the updates that this replica has executed so far, even if it was cut off long ago.
    case local
}

/// The mechanism that gives a query its consistency.
@Wire
package enum QueryWay: UInt8, Sendable, Codable {
    /// An empty message gives the query a position in the group's order.
    case ordered
    /// The query waits for the delivery of all messages that this member has received. That alone does not show that
    /// the other members have not gone on without it.
    case readIndex
    /// Like `readIndex`, and the member must hold a lease when the query is answered.
    case leased
    /// The query reads the replica's current state.
    case local
}

extension Consistency {
    package var way: QueryWay {
        switch self {
        case .linearizable: .ordered
        case .leased: .leased
        case .local: .local
        }
    }
}
