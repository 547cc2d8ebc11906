import LockstepFabric

/// The sizes of bulk transfers, and the location of their words. Both are the same in every region of a cluster.
package struct BulkLayout: Sendable {
    /// The offset of the first word.
    let start: Int
    /// The number of places in the fabric's tables.
    let peers: Int
    /// The most buffers in a pool.
    let buffers: Int
    /// The most bytes of a message in one slot.
    let blockBytes: Int
    /// The most bytes of a message in one write of a ``BlockChannel``: 2 MiB by default, which 100 Gb/s carry in 170 µs.
    var placedBlockBytes: Int { 32 * blockBytes }
    /// The most bytes that a durable group spreads at once: 8 MiB by default, with room for a call's other arguments. They are one entry of
    /// the log, and other updates wait while that entry is copied and written.
    let entryBytes: Int
    /// The most frames on their way to one peer, and the most blocks on their way to all peers together.
    let window: Int

    package init(
        start: Int, peers: Int = Peer.countMax, buffers: Int = 64, blockBytes: Int = 1 << 16, window: Int = 8,
        entryBytes: Int = 8 << 20 + 2 * Envelope.margin
    ) {
        self.entryBytes = entryBytes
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
