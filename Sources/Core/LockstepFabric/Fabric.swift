/// One-sided memory between nodes: my region, and a ``PeerRegion`` for each peer's.
///
/// A fabric promises this, and nothing more:
/// - two pushes to one peer become visible there in order;
/// - the bytes within one push have no order, except that each aligned word of 8 bytes is whole.
///
/// So data is pushed before the counter that covers it. All calls come from the one thread that owns the fabric, or,
/// while that sleeps and if it ``isWithinHost``, from one other at a time.
package protocol Fabric: AnyObject {
    /// My memory; I alone write it.
    var region: Region { get }

    /// Returns a peer's region, with the pushes that have arrived.
    func peerRegion(of peer: Peer) -> PeerRegion

    /// Makes a range of this node's region visible to peers, with its current values. Pushes on one partition stay in
    /// order.
    func push(_ range: Range<Int>, to peers: PeerSet, on partition: Int)

    /// Rings a doorbell at peers, after earlier pushes on the partition: `doorbell` names the changed group, so that a
    /// peer's turn checks only that one. Peers that sleep are woken; where pushes are visible at once, only if
    /// `isNeeded` says so, which is called after a full fence and may be skipped if no peer sleeps.
    ///
    /// Where ringing costs a push, new data does not ring the doorbell that rang last at that peer: the peer keeps
    /// polling that group (``watchedDoorbells``).
    ///
    /// The pushes for the peers in `patient` may wait a few milliseconds for later pushes, if that saves a packet.
    func notify(
        _ peers: PeerSet, of doorbell: Int, on partition: Int, delaying patient: PeerSet,
        wakingWhen isNeeded: () -> Bool)

    /// Sends pending pushes without waking the peers: for peers that are known to poll.
    func flush(_ peers: PeerSet)

    /// Makes the pushes visible that have arrived, and sends what earlier flushes have left. A thread that waits for a peer without
    /// ``takeDoorbells(_:)`` or ``park(until:unless:)`` must call this.
    func poll()

    /// Polls, and takes the doorbells that have rung since the last call, each at least once.
    func takeDoorbells(_ body: (Int) -> Void)

    /// The doorbells whose data may change without another ring: the last doorbell of each peer whose doorbells cost a push.
    var watchedDoorbells: [Int] { get }

    /// Announces that this thread wants its current core for itself. Returns the cores that peers' threads on this host
    /// have or want while awake, and `core` once for each core needed to receive from remote peers.
    func coresWantedByPeers(beside core: Int) -> [Int]

    /// Sleeps until a peer or ``FabricWaker/wake()`` wakes this node, or the deadline passes, in nanoseconds of the
    /// monotonic clock. `hasWork` is called once more after all threads can see that this node is about to sleep.
    func park(until deadline: @autoclosure () -> Int64?, unless hasWork: () -> Bool)

    /// True if every peer shares its memory with this node: then pushes are visible at once, and only sleeping peers
    /// need a wake-up.
    var isWithinHost: Bool { get }

    /// True if a device brings the pushes of some peer, so that ``poll()`` needs no system call to receive them.
    var hasRDMAPeers: Bool { get }

    /// Returns true if a peer's region is that peer's own memory.
    func sharesMemory(with peer: Peer) -> Bool

    /// Returns the channel for the blocks of large messages to a peer; nil if they must travel as pushes.
    func blockChannel(to peer: Peer) -> (any BlockChannel)?
}

extension Fabric {
    /// Does nothing: by default, pushes are not buffered.
    package func flush(_ peers: PeerSet) {}

    /// Does nothing: by default, pushes arrive without help.
    package func poll() {}

    package var watchedDoorbells: [Int] { [] }

    package var isWithinHost: Bool { false }

    package var hasRDMAPeers: Bool { false }

    package func sharesMemory(with peer: Peer) -> Bool { false }

    package func blockChannel(to peer: Peer) -> (any BlockChannel)? { nil }

    package func coresWantedByPeers(beside core: Int) -> [Int] { [] }

    /// Pushes on partition 0, for callers that have only one.
    package func push(_ range: Range<Int>, to peers: PeerSet) { push(range, to: peers, on: 0) }

    package func notify(_ peers: PeerSet, of doorbell: Int, wakingWhen isNeeded: () -> Bool) {
        notify(peers, of: doorbell, on: 0, delaying: PeerSet(), wakingWhen: isNeeded)
    }
}

/// A number below ``Doorbell/all``, agreed between the nodes, that identifies the data that has changed.
package enum Doorbell {
    /// The doorbell that tells a reader to check every group.
    package static let all = 1 << 16 - 1
}

// The types below are used for every peer at every turn, in other modules too, so they are inlinable.

/// A node, by its place in the fabric's tables.
@frozen
@usableFromInline
package struct Peer: Hashable, Sendable {
    /// The most nodes that one fabric connects.
    @inlinable package static var countMax: Int { 64 }

    @usableFromInline package let index: Int

    @inlinable
    package init(_ index: Int) {
        precondition((0..<Peer.countMax).contains(index), "a peer's index must be below Peer.countMax")
        self.index = index
    }
}

/// A set of peers.
@frozen
@usableFromInline
package struct PeerSet: Hashable, Sendable, Sequence {
    /// One bit a peer, the lowest for the first.
    @usableFromInline package internal(set) var bits: UInt64

    @inlinable package init(bits: UInt64) { self.bits = bits }

    @inlinable
    package init(_ peers: some Sequence<Peer> = []) {
        bits = 0
        for peer in peers { insert(peer) }
    }

    @inlinable package func contains(_ peer: Peer) -> Bool { bits & 1 << peer.index != 0 }

    @inlinable package mutating func insert(_ peer: Peer) { bits |= 1 << peer.index }

    @inlinable package mutating func remove(_ peer: Peer) { bits &= ~(1 << peer.index) }

    @inlinable package var count: Int { bits.nonzeroBitCount }

    @inlinable package var isEmpty: Bool { bits == 0 }

    @inlinable package func union(_ other: PeerSet) -> PeerSet { PeerSet(bits: bits | other.bits) }

    @inlinable package func intersection(_ other: PeerSet) -> PeerSet { PeerSet(bits: bits & other.bits) }

    @inlinable package func subtracting(_ other: PeerSet) -> PeerSet { PeerSet(bits: bits & ~other.bits) }

    @inlinable package func makeIterator() -> Iterator { Iterator(rest: bits) }

    @frozen
    @usableFromInline
    package struct Iterator: IteratorProtocol {
        @usableFromInline var rest: UInt64

        @inlinable init(rest: UInt64) { self.rest = rest }

        @inlinable
        package mutating func next() -> Peer? {
            guard rest != 0 else { return nil }
            defer { rest &= rest - 1 }
            return Peer(rest.trailingZeroBitCount)
        }
    }
}
