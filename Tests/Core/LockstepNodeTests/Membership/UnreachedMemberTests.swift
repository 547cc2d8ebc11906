import LockstepCoreTesting
import LockstepFabric
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepEngine
@testable import LockstepFixtures
@testable import LockstepProtocol

@Suite("A member that was never reached", .timeLimit(.minutes(1)))
struct UnreachedMemberTests {
    /// View 2 takes in a node that this one cannot reach, and ends at once for that reason. Its end must find it begun.
    @Test("A view with an unreachable member is installed before it is wedged")
    func viewBeginsBeforeItEnds() async throws {
        var configuration = ClusterFixture(size: 1).configuration("a")
        configuration.failureTimeout = .milliseconds(100)
        let own = try NodeResources(configuration)
        let other = try NodeResources(configuration)
        let size = configuration.regionBytes
        let members = ["a", "b", "c"].enumerated().map { place, name in
            MemberRecord(
                Peer(place), MeshNode(name: name, incarnation: UInt64(place) + 1, process: 1, regionSize: size))
        }
        let view = MembershipView(number: 1, members: Array(members[..<2]))
        let inbox = MeshInbox()
        let memory = try SharedPeerMemory(descriptor: other.region.descriptor, size: size)
        inbox.note(.connected(try members[1].node, memory, because: ""))
        let rendezvous = try await RendezvousNode("a", in: configuration.cluster, expecting: 1).join()
        let membership = try Membership(
            members[0], in: view, configuration, own, rendezvous, inbox, feed: nil, logger: LogLines().logger)
        membership.requestView(in: 1)
        while await !isWedged(own.pollers.first, in: 1) { try await Task.sleep(for: .milliseconds(1)) }

        decide(to: view, add: members[2], in: other.region, own.layout)
        while await !isWedged(own.pollers.first, in: 2) { try await Task.sleep(for: .milliseconds(1)) }
        #expect(membership.view.members.map(\.name) == ["a", "b", "c"])
        await membership.leave(isAbrupt: true)
        own.pollers.run { $0.stop(because: .hasLeft) }
    }

    private func isWedged(_ poller: Poller, in view: UInt64) async -> Bool {
        await withCheckedContinuation { answer in
            poller.run { answer.resume(returning: $0.isWedged && $0.view.number == view) }
        }
    }

    /// Publishes a decision as the other member of a view.
    private func decide(
        to view: MembershipView, add newcomer: MemberRecord, in region: SharedMemoryRegion, _ layout: MembershipLayout
    ) {
        let all = PeerSet(view.members.map(\.peer))
        let decision = Decision(
            survivors: all, leavers: PeerSet(), holders: all, dead: PeerSet(), time: 1, newcomers: [newcomer], trims: []
        )
        var row = OwnMembershipRow(layout: layout, region: region.region)
        row.write(view.members[1].incarnation, at: layout.incarnation)
        row.begin(view.number)
        row.write(decision.words, to: \.decision, number: 0, of: view.number)
        row.write(1, at: \.decided, of: view.number)
    }
}
