/// A connected peer, as one channel of the fabric sees it.
struct SharedMemoryLink {
    let peer: Peer
    let memory: SharedPeerMemory
    let channel: FabricChannel
    let partitions: PartitionShare
    private let parked: WatchedWord
    private let coreOffset: Int
    /// The word of mine on which the peer sleeps.
    private let word: FutexWord
    /// The doorbells of the peer that have been taken.
    private var doorbellsTaken: UInt64 = 0

    init(peer: Peer, memory: SharedPeerMemory, channel: FabricChannel, own: SharedMemoryRegion) {
        self.peer = peer
        self.memory = memory
        self.channel = channel
        partitions = PartitionShare(of: channel, own.pollers, memory.pollers)
        let thread = channel.thread(pollers: memory.pollers)
        word = own.region.futexWord(thread.wakeOffset(for: peer))
        parked = memory.peerRegion.watchedWord(thread.parkedOffset)
        coreOffset = thread.coreOffset
    }

    /// Returns a peer's words that wake one of my threads: at most two a peer, as the kernel waits on at most 128.
    static func wordsToWatch(in peerRegion: PeerRegion, for me: Peer, on channel: FabricChannel) -> [WatchedWord] {
        let wake = peerRegion.watchedWord(channel.wakeOffset(for: me))
        let life = peerRegion.watchedWord(SharedMemoryLayout.lifeOffset(for: me))
        return channel == .membership ? [wake, life] : [wake]
    }

    /// True if the peer is in `peers`, has the partition, and sleeps.
    func mustBeWoken(among peers: PeerSet, for partition: Int) -> Bool {
        peers.contains(peer) && partitions.contains(partition) && parked.value != 0
    }

    /// The core that the peer's thread has or wants; nil if it sleeps, or has never wanted one.
    var core: Int? {
        let word = parked.value == 0 ? memory.peerRegion.loadAcquiring(coreOffset) : 0
        return word > 0 ? Int(clamping: word - 1) : nil
    }

    func wake() {
        word.raise()
        word.wake()
    }

    /// The next doorbell of the peer, ``Doorbell/all`` if some have been missed, nil if there is none.
    mutating func takeDoorbell() -> Int? {
        let next = doorbellsTaken + 1
        let word = memory.peerRegion.loadAcquiring(channel.doorbellOffset(next))
        let count = Doorbell.count(word)
        guard count >= next else { return nil }
        doorbellsTaken = count
        return count == next ? Doorbell.number(word) : Doorbell.all
    }
}
