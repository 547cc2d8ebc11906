import LockstepFabric
import Testing

@testable import Lockstep
@testable import LockstepEngine
@testable import LockstepFixtures

extension CatalogueState {
    /// Returns true if the members would end a view now.
    func wantsView(in view: ClusterView) -> Bool { viewWish(in: view).isDue(in: self) }
}

@Suite("The view that a returning member waits for")
struct ViewWishTests {
    private func view(_ number: UInt64, members count: Int) -> ClusterView {
        let members = (0..<count).map { rank in
            ClusterView.Member(
                name: "node \(rank)", rank: rank, incarnation: UInt64(rank + 1), processID: 1, regionSize: 1 << 20,
                peer: Peer(rank))
        }
        return ClusterView(number: number, members: members, rank: 0)
    }

    private func registration(_ group: GroupID, atLeast least: Int) -> Registration {
        Registration(
            group: group, schema: ActorSchema(type: "Ledger", methods: []),
            plan: ReplicaPlacement.replicas(3, atLeast: least).plan,
            place: GroupPlace(rows: 1 << 16, rings: 1 << 17, ringSize: 4096))
    }

    /// Returns a cluster in which two members run two groups, and a third member has hosted only the first group.
    private func halfReturned(atLeast least: Int = 1) -> (CatalogueState, ClusterView) {
        var state = CatalogueState()
        let before = view(1, members: 2)
        for member in before.members {
            _ = state.host(registration("first", atLeast: least), on: member, in: before)
            _ = state.host(registration("second", atLeast: least), on: member, in: before)
        }
        let after = view(2, members: 3)
        state.enter(after)
        _ = state.host(registration("first", atLeast: least), on: after.members[2], in: after)
        return (state, after)
    }

    @Test("The view waits until the member hosts its last group")
    func lastGroup() {
        var (state, view) = halfReturned()
        #expect(!state.wantsView(in: view))
        _ = state.host(registration("second", atLeast: 1), on: view.members[2], in: view)
        #expect(state.wantsView(in: view))
    }

    @Test("The view does not wait if a group lacks replicas")
    func suspendedGroup() {
        let (state, view) = halfReturned(atLeast: 3)
        #expect(state.wantsView(in: view))
    }

    @Test("The view does not wait if a replica leaves")
    func leavingReplica() {
        var (state, view) = halfReturned()
        state.noteLeaving(view.members[0])
        #expect(state.wantsView(in: view))
    }

    @Test("The view does not wait for a group that the member's release lacks")
    func droppedGroup() {
        var (state, view) = halfReturned()
        state.noteComplete(view.members[2])
        #expect(state.wantsView(in: view))
    }
}
