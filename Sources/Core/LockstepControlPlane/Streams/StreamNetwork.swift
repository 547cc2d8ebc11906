import LockstepFabric
import Logging

/// Connections to other hosts. `LockstepNetwork` implements them, so this module does not depend on SwiftNIO.
package protocol StreamNetwork: AnyObject, Sendable {
    /// Reads the certificate and the key of a node, and the authority that it trusts.
    ///
    /// - Throws: ``LockstepError/Code/invalidConfiguration`` if a file is missing or wrong, or if the program was built
    ///   without TLS.
    func credentials(
        _ files: FabricChoice.Certificate.Files, of node: NodeIdentity, logger: Logger
    ) throws(LockstepError) -> any StreamCredentials

    /// Listens at an address. `take` receives each connection that has stated its purpose, and returns false to end it.
    ///
    /// - Throws: `RendezvousError.rejected` if the address is not available.
    func listen(
        at address: NodeAddress, _ security: StreamSecurity, limits: StreamLimits, logger: Logger,
        take: @escaping @Sendable (IncomingStream) -> Bool
    ) async throws -> any StreamPort

    /// Connects to another node. Messages sent before the connection is there wait for it; if none can be made, the socket closes.
    ///
    /// - Parameter node: The name of the node that must answer, if it is known.
    func connect(
        to address: NodeAddress, for purpose: StreamPurpose, node: String?, _ security: StreamSecurity,
        limits: StreamLimits, filter: ConnectionFilter?
    ) throws(RendezvousError) -> any StreamSocket

    /// Makes memory for a peer that is reached over such connections, one for each channel.
    ///
    /// - Parameters:
    ///   - size: The size of the peer's region.
    ///   - isCalled: True at the node that the other one has called.
    ///   - pollers: The numbers of pollers of the peer and of this node.
    func memory(
        size: Int, isCalled: Bool, pollers: (peer: Int, own: Int)
    ) throws(FabricError) -> any StreamMemory
}

/// The certificate and the key of a node, read and checked.
@_documentation(visibility: internal)
public protocol StreamCredentials: Sendable {
    /// The time from which peers refuse the credentials, in seconds since 1970.
    var validUntil: Int { get }

    /// The credentials for a new connection, which are later ones after a renewal.
    var current: any StreamCredentials { get }
}

extension StreamCredentials {
    /// The credentials themselves, for a type that is never renewed.
    public var current: any StreamCredentials { self }

    /// The time of ``validUntil`` as text for a log, in UTC.
    @_spi(Services)
    public var validUntilText: String { utcText(validUntil) }
}

/// An address at which a node listens.
package protocol StreamPort: Sendable {
    /// The address with the port that the system has chosen.
    var address: NodeAddress { get }

    /// Frees the address.
    func close()
}

/// One end of a connection between hosts.
package protocol StreamSocket: ControlSocket, Sendable {
    /// The bytes of the messages that have arrived and were not received yet.
    var unreadBytes: Int { get }

    /// Ends the connection, or the attempt to make it, without waiting for queued messages.
    func abort()

    /// Turns the connection into a channel of the fabric, after a last message.
    func hand(
        to memory: any StreamMemory, for channel: FabricChannel, of own: SharedMemoryRegion, sending message: [UInt8]?)
}

/// The memory of a peer that is connected over such connections.
package protocol StreamMemory: RemoteMemory {
    /// The unsent bytes of the fullest connection.
    var waitingBytes: Int { get }
    /// The number of unsent bytes above which a connection ends.
    var waitingBytesMax: Int { get }
}
