import LockstepFabric

/// The sizes of bulk transfers, and the location of their words. Both are the same in every region of a cluster.
package struct BulkLayout: Sendable {
    /// The offset of the first word.
    let start: Int
    /// The number of places in the fabric's tables.
    let peers: Int
    /// The most buffers in a pool.
    let buffers: Int
    /// The most bytes of a message in one frame.
    let blockBytes: Int
    /// The most frames on their way to one peer, and the most blocks on their way to all peers together.
    let window: Int

    package init(start: Int, peers: Int = Peer.countMax, buffers: Int = 64, blockBytes: Int = 1 << 16, window: Int = 8)
    {
        self.start = start
        self.peers = peers
        self.buffers = buffers
        self.blockBytes = blockBytes
        self.window = window
    }

    private static let linkSize = 32

    /// The bytes that all words take.
    package var size: Int { peers * (Self.linkSize + buffers * 8) }

    /// Returns the word with the offset of the frames for a peer.
    func frames(for peer: Peer) -> Int { start + peer.index * Self.linkSize }

    /// Returns the counter of the frames that were sent to a peer.
    func sent(to peer: Peer) -> Int { frames(for: peer) + 8 }

    /// Returns the counter of the frames that were taken from a peer.
    func taken(from peer: Peer) -> Int { frames(for: peer) + 16 }

    /// Returns the word with the last message in a peer's buffer that the region's owner no longer reads.
    func released(_ slot: Int, of peer: Peer) -> Int {
        start + peers * Self.linkSize + (peer.index * buffers + slot) * 8
    }
}
