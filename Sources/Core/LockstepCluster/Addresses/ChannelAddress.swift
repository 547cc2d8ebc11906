/// The place at which a process accepts direct channels.
@Wire
@_documentation(visibility: internal)
public struct ChannelAddress: Hashable, Sendable, Codable {
    /// A random number, by which processes of the same host find the listener. A member uses its incarnation.
    public let id: UInt64
    /// The port for other hosts.
    public let port: NodeAddress?
    /// True for the channels on which a member serves its mirror.
    package var isForMirror = false

    /// Creates the address of a listener.
    public init(id: UInt64, port: NodeAddress?) {
        self.id = id
        self.port = port
    }

    /// The text that the handshake signs. A mirror may call a member's port after the member has restarted, and must not take the
    /// other incarnation for another key.
    package var signedText: String { isForMirror ? "lockstep-mirror" : text }

    /// The name of the abstract socket.
    package var text: String { "lockstep-\(isForMirror ? "mirror" : "channels")/\(String(id, radix: 16))" }
}
