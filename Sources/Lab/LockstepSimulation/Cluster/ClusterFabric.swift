import LockstepFabric
import LockstepProtocol

/// The fabric of a simulated node's poller, over the channels of its process.
final class ClusterFabric: Fabric {
    private unowned let process: ClusterProcess
    private var peers: [Peer: ClusterProcess] = [:]
    private var doorbells: [Int] = []
    private(set) var isParked = false
    /// The end of the poller's sleep, by the node's clock; nil if only a peer or another thread ends it.
    private(set) var deadline: Int64?

    init(_ process: ClusterProcess) { self.process = process }

    /// Connects exactly the members of a view.
    func connect(_ view: MembershipView) {
        peers = [:]
        for member in view.members { peers[member.peer] = process.world.process(member) }
        process.connectData(view)
    }

    var region: Region { process.memory.region }

    func peerRegion(of peer: Peer) -> PeerRegion {
        guard let other = peers[peer] else { preconditionFailure("a peer must be connected") }
        return other === process ? region.peerRegion : process.copy(of: other).peerRegion
    }

    func sharesMemory(with peer: Peer) -> Bool { process.world.sharesMemory }

    /// The first two nodes have only slots between them, so that a message may take both ways.
    func blockChannel(to peer: Peer) -> (any BlockChannel)? {
        guard process.world.placesBlocks, let other = peers[peer], process.index + other.index > 1 else { return nil }
        return process.dataChannels(to: PeerSet([peer])).first?.blocks(of: process)
    }

    func push(_ range: Range<Int>, to peers: PeerSet, on partition: Int) {
        process.push(range, over: process.dataChannels(to: peers), isData: true)
    }

    func notify(
        _ peers: PeerSet, of doorbell: Int, on partition: Int, delaying patient: PeerSet,
        wakingWhen isNeeded: () -> Bool
    ) {
        let wakes = process.world.sharesMemory ? isNeeded() : true
        for channel in process.dataChannels(to: peers) { channel.ring(doorbell, waking: wakes, from: process) }
    }

    func takeDoorbells(_ body: (Int) -> Void) {
        let rung = doorbells
        doorbells = []
        for doorbell in rung { body(doorbell) }
    }

    func park(until deadline: @autoclosure () -> Int64?, unless hasWork: () -> Bool) {
        isParked = true
        guard !hasWork() else { return isParked = false }
        self.deadline = deadline()
    }

    /// A peer has rung a doorbell.
    func ring(_ doorbell: Int, waking wakes: Bool) {
        doorbells.append(doorbell)
        if wakes { wake() }
    }

    /// Ends the poller's sleep.
    func wake() {
        isParked = false
        deadline = nil
    }
}
