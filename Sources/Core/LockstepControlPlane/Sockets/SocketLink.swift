/// A connection of a ``SocketLoop``, with what the loop knows about the peer.
package protocol SocketLink<Message>: AnyObject {
    associatedtype Message: ControlMessage

    var connection: Connection<Message> { get }
    /// The time at which the loop closes the connection because its peer is silent; `.max` for never.
    var expiry: Int64 { get }
}
