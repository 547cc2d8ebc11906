import LockstepFabric

/// The purpose of a connection between hosts. The caller sends it first, in a message of this one byte.
package enum StreamPurpose: UInt8, Sendable {
    case rendezvous = 1
    case mesh
    /// The fabric's connections, one for each of its channels.
    case polling
    case membership
    /// The caller is a client, not a node, and wants a node to serve it.
    case clients
    /// The fabric's connections for further pollers, on nodes that have more than one.
    case polling1, polling2, polling3, polling4, polling5, polling6, polling7
    /// The caller wants one of the ``Channels`` of a module.
    case channels
    /// The caller is a mirror, and wants ``Channels`` that carry the logs.
    case mirror

    private static let further: [StreamPurpose] = [
        .polling1, .polling2, .polling3, .polling4, .polling5, .polling6, .polling7,
    ]

    init(_ channel: FabricChannel) {
        self =
            switch channel.poller {
            case nil: .membership
            case 0: .polling
            case let poller?: Self.further[poller - 1]
            }
    }

    /// The channel of the fabric that a connection is for, nil if it is for none.
    var channel: FabricChannel? {
        switch self {
        case .rendezvous, .mesh, .clients, .channels, .mirror: nil
        case .polling: .polling
        case .membership: .membership
        default: Self.further.firstIndex(of: self).map { .poller($0 + 1) }
        }
    }
}
