import CLockstep
import Synchronization

/// A node's fabric: one region, and a link to each peer, of the kind that the peer's memory asks for.
///
/// **On one host** a peer region is the peer's own memory, so a push copies nothing. A parking thread publishes `parked`,
/// checks for work once more, then sleeps on one word of each peer. A pushing thread raises its counters, then reads
/// `parked`, and only if a peer sleeps raises the peer's word and wakes it. Each side has a full fence between its
/// write and its read, so that at least one of them sees the other. `docs/internals/models/park-wake` has a model of this that is
/// checked exhaustively.
///
/// **Between hosts** a ``RemoteLink`` copies pushed data into the peer's copy. Over TCP the thread reads its sockets itself, and sleeps on
/// them (``FabricSockets``). Over RDMA, it sleeps in the same way on the device's completion channel.
package final class NodeFabric: Fabric {
    private let own: SharedMemoryRegion
    private let me: Peer
    private let channel: FabricChannel
    private let parked: FutexWord
    // One thread uses these, in every turn: Swift need not check at run time that accesses do not overlap.
    @exclusivity(unchecked) private var waitSet = WaitSet([] as [WatchedWord])
    @exclusivity(unchecked) private var rings: [DoorbellRing] = []
    @exclusivity(unchecked) package private(set) var watchedDoorbells: [Int] = []
    @exclusivity(unchecked) package private(set) var hasRDMAPeers = false
    private let links = ThreadBound<[SharedMemoryLink]>([])
    private let remotes = ThreadBound<[RemotePeer]>([])
    /// The number of consecutive attempts to park that a peer had not acknowledged.
    private var unreadyLooks = 0
    /// True if a socket has had an event since the thread began to park. The last check for work may have missed its data.
    @exclusivity(unchecked) private var hasServedSockets = false
    /// The memory of each peer, by its index.
    private var memories = [(any PeerMemory)?](repeating: nil, count: Peer.countMax)

    /// The doorbells that this thread rings for peers on its host, in my region.
    private struct DoorbellRing {
        let channel: FabricChannel
        /// The shares that this doorbell serves: peers with different numbers of pollers divide partitions differently.
        var shares: [PartitionShare] = []
        var count: UInt64 = 0

        func carries(_ partition: Int) -> Bool { shares.contains { $0.contains(partition) } }
    }

    /// Connects one of a node's threads, which calls everything else, to its peers. Each of the node's pollers has a fabric of
    /// its own.
    package init(
        own: SharedMemoryRegion, me: Peer, memories: [Peer: any PeerMemory] = [:], channel: FabricChannel = .polling
    ) {
        self.own = own
        self.me = me
        self.channel = channel
        parked = own.region.futexWord(channel.parkedOffset)
        for (peer, memory) in memories { add(peer, memory) }
        follow()
    }

    /// Connects a peer, which may reuse the index of a disconnected one.
    package func connect(_ peer: Peer, _ memory: any PeerMemory) {
        add(peer, memory)
        follow()
    }

    /// Disconnects a peer. A caller that still reads the peer's memory must retain the result.
    package func disconnect(_ peer: Peer) -> any PeerMemory {
        let memory = memory(of: peer)
        memories[peer.index] = nil
        links.value.removeAll { $0.peer == peer }
        for remote in remotes.value where remote.peer == peer { remote.link.close() }
        remotes.value.removeAll { $0.peer == peer }
        follow()
        return memory
    }

    /// Connects exactly these peers.
    package func connect(only wanted: [Peer: any PeerMemory]) {
        for (index, memory) in memories.enumerated() {
            guard let memory, wanted[Peer(index)] !== memory else { continue }
            _ = disconnect(Peer(index))
        }
        for (peer, memory) in wanted where memories[peer.index] == nil { connect(peer, memory) }
    }

    private func add(_ peer: Peer, _ memory: any PeerMemory) {
        precondition(peer != me && memories[peer.index] == nil, "a place must be free before a peer takes it")
        memories[peer.index] = memory
        switch memory {
        case let memory as SharedPeerMemory:
            for channel in channels(to: memory) {
                links.value.append(SharedMemoryLink(peer: peer, memory: memory, channel: channel, own: own))
            }
        case let memory as any RemoteMemory:
            for channel in channels(to: memory) {
                remotes.value.append(RemotePeer(peer: peer, memory: memory, channel: channel, own: own, me: me))
            }
        case is UnreachedMemory: break
        default:
            preconditionFailure("a peer's memory must be shared or remote")
        }
    }

    /// Returns this thread's channels to a peer: several if the peer has more pollers.
    private func channels(to memory: any PeerMemory) -> [FabricChannel] {
        memory.channels(from: own).filter { $0.thread(pollers: own.pollers) == channel }
    }

    /// Recomputes the words to sleep on and the doorbells to ring, after the links have changed.
    private func follow() {
        let words = memories.compactMap { ($0 as? SharedPeerMemory)?.peerRegion }
            .flatMap { SharedMemoryLink.wordsToWatch(in: $0, for: me, on: channel) }
        for place in rings.indices { rings[place].shares = [] }
        for link in links.value {
            let place = rings.firstIndex { $0.channel == link.channel } ?? rings.endIndex
            if place == rings.endIndex { rings.append(DoorbellRing(channel: link.channel)) }
            if !rings[place].shares.contains(link.partitions) { rings[place].shares.append(link.partitions) }
        }
        updateWatched()
        hasRDMAPeers = remotes.value.contains { $0.memory is VerbsMemory }
        waitSet = WaitSet(words + [own.region.peerRegion.watchedWord(channel.ownWakeOffset)])
    }

    private func memory(of peer: Peer) -> any PeerMemory {
        guard let memory = memories[peer.index] else { preconditionFailure("a peer must be connected") }
        return memory
    }

    /// Throws if the kernel lacks a feature that the fabric needs.
    package static func checkKernel() throws(FabricError) {
        let result = lockstep_futex_probe()
        guard result == 0 else {
            throw .system(
                "This process cannot wait for several peers at once (futex_waitv)", -result,
                mend: "Run Linux 5.16 or newer, and a container profile that allows the call."
            )
        }
    }

    package var region: Region { own.region }

    package func peerRegion(of peer: Peer) -> PeerRegion {
        peer == me ? region.peerRegion : memory(of: peer).peerRegion
    }

    /// Returns whether a connected peer's process lives.
    package func life(of peer: Peer) -> Life { memory(of: peer).life(seenBy: me) }

    /// True if a connected peer on this host is alive and runnable, but its host has no processor for it.
    ///
    /// The peer is woken first, because the timer that should have ended its sleep may be late too.
    package func isStarved(_ peer: Peer) -> Bool {
        precondition(channel == .membership, "only the thread for the membership holds the words of life")
        guard let link = links.value.first(where: { $0.peer == peer }) else { return false }
        link.wake()
        return link.memory.isStarved(seenBy: me)
    }

    package func push(_ range: Range<Int>, to peers: PeerSet, on partition: Int) {
        for place in remotes.value.indices where remotes.value[place].isReached(among: peers, on: partition) {
            remotes.value[place].push(range)
        }
    }

    /// Sends pending pushes without waking the peers.
    package func flush(_ peers: PeerSet) {
        for place in remotes.value.indices where peers.contains(remotes.value[place].peer) {
            remotes.value[place].flush()
        }
    }

    package func notify(
        _ peers: PeerSet, of doorbell: Int, on partition: Int, delaying patient: PeerSet,
        wakingWhen isNeeded: () -> Bool
    ) {
        // Remote peers first, because they take longer to reach.
        for place in remotes.value.indices where remotes.value[place].isReached(among: peers, on: partition) {
            remotes.value[place].ring(doorbell, mayDelay: patient.contains(remotes.value[place].peer))
        }
        for place in rings.indices where rings[place].carries(partition) {
            rings[place].count += 1
            let count = rings[place].count
            region.storeReleasing(Doorbell.pack(count, doorbell), at: rings[place].channel.doorbellOffset(count))
        }
        atomicMemoryFence(ordering: .sequentiallyConsistent)
        var mustWake: Bool?
        for place in links.value.indices where links.value[place].mustBeWoken(among: peers, for: partition) {
            let isNeeded = mustWake ?? isNeeded()
            mustWake = isNeeded
            guard isNeeded else { return }
            links.value[place].wake()
        }
    }

    /// The sockets that this thread reads; nil if it has never had a peer on another host.
    private var sockets: FabricSockets? { own.existingSockets(of: channel) }

    package func poll() {
        if sockets?.poll() == true { hasServedSockets = true }
        for place in remotes.value.indices { remotes.value[place].link.poll() }
    }

    package func takeDoorbells(_ body: (Int) -> Void) {
        if !isWithinHost { poll() }
        for place in links.value.indices {
            while let doorbell = links.value[place].takeDoorbell() { body(doorbell) }
        }
        for place in remotes.value.indices {
            let former = remotes.value[place].watchedDoorbell
            var watched = former
            while let doorbell = remotes.value[place].takeDoorbell() {
                if let last = watched, remotes.value[place].watchedDoorbell != last {
                    // The peer may have pushed for the watched doorbell without ringing, until just before it rang
                    // another.
                    body(last)
                    watched = nil
                }
                body(doorbell)
            }
            if remotes.value[place].watchedDoorbell != former { updateWatched() }
        }
    }

    private func updateWatched() {
        watchedDoorbells = Array(Set(remotes.value.compactMap(\.watchedDoorbell))).filter { $0 != Doorbell.all }
    }

    package var isWithinHost: Bool { remotes.value.isEmpty }

    package func sharesMemory(with peer: Peer) -> Bool { memories[peer.index] is SharedPeerMemory }

    package func blockChannel(to peer: Peer) -> (any BlockChannel)? {
        remotes.value.first { $0.peer == peer && $0.link.blocks != nil }?.link.blocks
    }

    package func coresWantedByPeers(beside core: Int) -> [Int] {
        region.storeReleasing(UInt64(core + 1), at: channel.coreOffset)
        var cores = links.value.compactMap(\.core)
        // Receiving threads have no fixed core, so they count as wanting this one.
        cores += repeatElement(core, count: remotes.value.reduce(0) { max($0, $1.link.coresToReceive) })
        return cores
    }

    package func park(until deadline: @autoclosure () -> Int64?, unless hasWork: () -> Bool) {
        waitSet.expectWhatIsThere()
        parked.store(1)
        atomicMemoryFence(ordering: .sequentiallyConsistent)
        defer { parked.store(0) }
        var isReady = true
        for remote in remotes.value where !remote.link.prepareToPark() { isReady = false }
        hasServedSockets = false
        guard !hasWork(), !hasServedSockets else { return unreadyLooks = 0 }
        guard !isReady else {
            unreadyLooks = 0
            return sleep(until: deadline())
        }
        unreadyLooks += 1
        guard let nap = Self.nap(after: unreadyLooks) else { return }
        sleep(until: min(deadline() ?? .max, lockstep_monotonic_ns() + nap))
    }

    private func sleep(until deadline: Int64?) {
        guard let sockets else { return waitSet.wait(until: deadline) }
        if links.value.isEmpty {
            sockets.sleep(until: deadline) { waitSet.isAsExpected }
        } else {
            sockets.sleep(on: waitSet, until: deadline, relayingTo: own.waker(of: channel))
        }
    }

    /// Returns a thread's sleep time in nanoseconds, given how often its peer has not acknowledged that it parks; nil
    /// for no sleep.
    ///
    /// A push of that peer may not end this sleep. An answer takes some microseconds; a slower peer has no processor,
    /// or is dead. Polling on would take the processor from the threads that must answer.
    private static func nap(after looks: Int) -> Int64? { looks <= 64 ? nil : 10_000 << Int64(min(looks - 65, 7)) }
}
