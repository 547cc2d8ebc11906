/// A connected peer on another host, as one channel of the fabric sees it.
struct RemotePeer {
    let peer: Peer
    let memory: any RemoteMemory
    let link: any RemoteLink
    let partitions: PartitionShare
    private let own: Region
    private let peerRegion: PeerRegion
    /// The location of this node's doorbells for the peer, in this node's region.
    private let doorbells: RemoteDoorbells
    /// The location of the peer's doorbells for this node, in the peer's region.
    private let theirDoorbells: RemoteDoorbells
    private var rung: UInt64 = 0
    private var taken: UInt64 = 0
    /// The last doorbell that I rang.
    private var lastRung: Int?
    /// True if something was pushed since the last flush.
    private var hasPushed = false
    /// The last doorbell that the peer rang. The peer does not ring it again for new data.
    private(set) var watchedDoorbell: Int?

    init(peer: Peer, memory: any RemoteMemory, channel: FabricChannel, own: SharedMemoryRegion, me: Peer) {
        self.peer = peer
        self.memory = memory
        self.own = own.region
        peerRegion = memory.peerRegion
        link = memory.open(channel, from: own)
        partitions = PartitionShare(of: channel, own.pollers, memory.pollers)
        doorbells = RemoteDoorbells(channel, for: peer)
        theirDoorbells = RemoteDoorbells(channel, for: me)
    }

    /// True if the peer is in `peers`, and has the partition.
    func isReached(among peers: PeerSet, on partition: Int) -> Bool {
        peers.contains(peer) && partitions.contains(partition)
    }

    mutating func push(_ range: Range<Int>) {
        link.push(range)
        hasPushed = true
    }

    /// Sends pending pushes without waking the peer.
    mutating func flush() {
        link.flush(waking: false)
        hasPushed = false
    }

    /// Rings a doorbell after the earlier pushes, and flushes them all. Whether the peer sleeps is not known here.
    mutating func ring(_ doorbell: Int, mayDelay: Bool) {
        if !hasPushed || doorbell != lastRung || doorbell == Doorbell.all {
            rung += 1
            let offset = doorbells.offset(rung)
            own.storeReleasing(Doorbell.pack(rung, doorbell), at: offset)
            link.push(offset..<offset + 8)
            lastRung = doorbell
        }
        if mayDelay { link.flushSoon() } else { link.flush(waking: true) }
        hasPushed = false
    }

    /// The next doorbell of the peer, ``Doorbell/all`` if some have been missed, nil if there is none.
    mutating func takeDoorbell() -> Int? {
        let next = taken + 1
        let word = peerRegion.loadAcquiring(theirDoorbells.offset(next))
        let count = Doorbell.count(word)
        guard count >= next else { return nil }
        taken = count
        // If doorbells were missed, this is a later one; repeated calls reach the latest.
        watchedDoorbell = Doorbell.number(word)
        return count == next ? Doorbell.number(word) : Doorbell.all
    }
}

/// The location of the doorbells for one remote peer, which sees only the doorbells sent to it.
struct RemoteDoorbells {
    static let countMax = 16
    /// The size of the doorbells for all peers of a channel, in bytes.
    static let size = Peer.countMax * countMax * 8

    private let start: Int

    init(_ channel: FabricChannel, for peer: Peer) {
        start = channel.remoteDoorbellsOffset + peer.index * RemoteDoorbells.countMax * 8
    }

    func offset(_ count: UInt64) -> Int { start + Int(count % UInt64(RemoteDoorbells.countMax)) * 8 }
}
