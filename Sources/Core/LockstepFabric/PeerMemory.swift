/// The local view of a connected peer's memory, and of the peer's liveness.
package protocol PeerMemory: AnyObject, Sendable {
    /// The peer's region.
    var peerRegion: PeerRegion { get }

    /// The peer's number of pollers.
    var pollers: Int { get }

    /// Returns whether the peer lives, as seen by the node that has the place `peer` among the others.
    func life(seenBy peer: Peer) -> Life
}

extension PeerMemory {
    /// The channels between the peer and a node whose region is `own`.
    package func channels(from own: SharedMemoryRegion) -> [FabricChannel] {
        FabricChannel.all(pollers: max(pollers, own.pollers))
    }
}

extension SharedPeerMemory: PeerMemory {}
