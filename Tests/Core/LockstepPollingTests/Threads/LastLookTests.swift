import LockstepFabric
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepEngine
@testable import LockstepFixtures
@testable import LockstepProtocol

/// The memory of a node and of one scripted peer, which acts whenever the node is about to sleep.
private final class ScriptedFabric: Fabric {
    private let own: SharedMemoryRegion
    private let peer: SharedMemoryRegion
    private let poller: Poller
    private let log: Log
    private var doorbells: [Int] = []
    private var row = Catalogue.layout(of: twoMembers).members[1].row

    /// The peer's actions, one each time that the node is about to sleep.
    enum Step: CaseIterable {
        case receive, release
    }

    /// The observations of a run.
    struct Log: Sendable {
        let steps = Box([Step]())
        /// How often the node was told to sleep on work.
        let mistakes = Box(0)

        final class Box<Value: Sendable>: Sendable {
            let value: Mutex<Value>
            init(_ value: Value) { self.value = Mutex(value) }
        }
    }

    init(_ own: SharedMemoryRegion, peer: SharedMemoryRegion, poller: Poller, log: Log) {
        self.own = own
        self.peer = peer
        self.poller = poller
        self.log = log
    }

    var region: Region { own.region }
    func peerRegion(of peer: Peer) -> PeerRegion { (peer.index == 0 ? own : self.peer).region.peerRegion }
    func push(_ range: Range<Int>, to peers: PeerSet, on partition: Int) {}
    func notify(
        _ peers: PeerSet, of doorbell: Int, on partition: Int, delaying patient: PeerSet,
        wakingWhen isNeeded: () -> Bool
    ) {}

    func takeDoorbells(_ body: (Int) -> Void) {
        for doorbell in doorbells { body(doorbell) }
        doorbells = []
    }

    func park(until deadline: @autoclosure () -> Int64?, unless hasWork: () -> Bool) {
        let step = log.steps.value.withLock { steps in
            let step = Step.allCases.dropFirst(steps.count).first
            if let step { steps.append(step) }
            return step
        }
        if let step { take(step) }
        // The poller is awake during this check, so no other thread leaves work without waking it.
        if !hasWork() && poller.isWorkLeft { log.mistakes.value.withLock { $0 += 1 } }
    }

    /// The peer fills its rounds and holds everything; then it needs no message any more.
    private func take(_ step: Step) {
        let rounds: UInt64 = 1 << 20
        let tag = ViewTag(view: twoMembers.number)
        switch step {
        case .receive:
            peer.region.storeReleasing(Counter.pack(rounds, tag), at: row + CounterRow.sent)
            peer.region.storeReleasing(Counter.pack(2 * rounds, tag), at: row + CounterRow.received)
        case .release:
            peer.region.storeReleasing(Counter.pack(2 * rounds, tag), at: row + CounterRow.released)
        }
        doorbells = [CatalogueGroup.number]
    }
}

/// The membership of a view that never changes.
private struct FixedView: MembershipPort {
    func requestView(in view: UInt64) {}
    func noteRestored(group: Int, in view: UInt64) {}
    func noteCatalogue(in view: UInt64) {}
    func requestState(of group: GroupID, from sources: [ClusterView.Member], groupIndex: Int, in view: UInt64) {}
    func transfer(to groupIndex: Int) -> StateProgress? { nil }

    func giveUp(_ error: LockstepError) {}
}

private let twoMembers = ClusterView(
    number: 1,
    members: [
        ClusterView.Member(name: "a", rank: 0, incarnation: 1, processID: 1, regionSize: 1 << 20, peer: Peer(0)),
        ClusterView.Member(name: "b", rank: 1, incarnation: 2, processID: 2, regionSize: 1 << 20, peer: Peer(1)),
    ],
    rank: 0
)

@Suite("The last check before a poller sleeps", .timeLimit(.minutes(1)))
struct LastLookTests {
    /// A task on the poller gets room in the ring in the very turn that otherwise finds nothing to do.
    @Test("A poller stays awake for a task that got ring space in its last check")
    func findsTheTaskThatItHasGivenRoom() async throws {
        let region = try SharedMemoryRegion(name: "last-look", size: 1 << 20)
        let peer = try SharedMemoryRegion(name: "last-look-peer", size: 1 << 20)
        #expect(try GroupPlace.allocate(in: region, ringSize: CatalogueGroup.ringSize) == .catalogue)
        let poller = Poller(waker: region.waker())
        let queue = SendQueue(
            group: CatalogueGroup.group, groupIndex: CatalogueGroup.index, ringSize: CatalogueGroup.ringSize,
            poller: poller,
            region: region
        )
        let log = ScriptedFabric.Log()
        let task = Task(executorPreference: PollerTasks(poller)) {
            while let space = try queue.claimNow(1000, upTo: 1) { try queue.commit(space) }
            let space = try await queue.waitForSpace(1000, upTo: 1, deadline: .max)
            queue.withdraw(space, from: 0)
        }
        try poller.start(on: ScriptedFabric(region, peer: peer, poller: poller, log: log)) { poller, fabric in
            PollerLoop(
                poller: poller, fabric: fabric, view: twoMembers,
                catalogue: Catalogue(view: twoMembers, isWhole: true, poller: poller, logger: LogLines().logger),
                catalogueQueue: queue, membership: FixedView()
            )
        }
        try await task.value
        poller.run { $0.stop(because: LockstepError.hasLeft) }
        #expect(log.steps.value.withLock { $0 } == ScriptedFabric.Step.allCases)
        #expect(log.mistakes.value.withLock { $0 } == 0)
    }
}
