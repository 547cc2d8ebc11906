import LockstepFabric
import LockstepProtocol
import Testing

@testable import Lockstep
@testable import LockstepEngine
@testable import LockstepFixtures

@Suite("Agreement on placement")
struct PlacementStateTests {
    private let place = GroupPlace(rows: 1 << 16, rings: 1 << 17, ringSize: 4096)
    private let custom = ReplicaPlacement.custom("mine") { _ in [] }

    /// A view of nodes that are named by letters; those in capitals are witnesses.
    private func view(_ number: UInt64, _ names: String, as name: Character = "a") -> ClusterView {
        let members = names.enumerated().map { rank, name in
            ClusterView.Member(
                name: String(name), rank: rank, incarnation: UInt64(name.asciiValue ?? 0), processID: 1,
                traits: NodeTraits(name.isUppercase ? .witness : .member, ["host": "h\(name)"]),
                regionSize: 1 << 20, peer: Peer(rank)
            )
        }
        return ClusterView(number: number, members: members, rank: members.firstIndex { $0.name == String(name) } ?? 0)
    }

    private func registration(_ placement: ReplicaPlacement, hasState: Bool = true) -> Registration {
        Registration(
            group: "g", schema: ActorSchema(type: "Ledger", methods: []), plan: placement.plan, hasState: hasState,
            place: place
        )
    }

    /// A group that all members of a view host, witnesses aside.
    private func hosted(_ placement: ReplicaPlacement, in view: ClusterView, hasState: Bool = true) -> CatalogueState {
        var state = CatalogueState()
        for member in view.members where member.role.hosts {
            _ = state.host(registration(placement, hasState: hasState), on: member, in: view)
        }
        return state
    }

    private func replicas(_ state: CatalogueState, _ view: ClusterView) -> String {
        let placement = state.placement(of: "g", in: view)
        return "\(placement?.replicas.joined() ?? "")+\(placement?.restoring.joined() ?? "")"
    }

    @Test("A leaving member gets no replica of a group that it hosts later, such as a new shard")
    func hostsWhileLeaving() {
        let view = view(1, "abcd")
        var state = CatalogueState()
        state.noteLeaving(view.members[0])
        for member in view.members { _ = state.host(registration(.replicas(3)), on: member, in: view) }
        #expect(replicas(state, view) == "bcd+")
    }

    @Test("A leaving member does not wait for heirs that lack the labels")
    func withoutLabels() {
        let view = view(1, "abc", as: "b")
        var state = hosted(.replicas(1, where: ["host": "hb"]), in: view)
        #expect(replicas(state, view) == "b+")
        state.noteLeaving(view.me)
        #expect(state.mayLeave(view))
    }

    @Test("A group whose only labelled member is leaving waits for another such member")
    func labelledMemberLeaves() {
        let view = view(1, "ab")
        var state = CatalogueState()
        state.noteLeaving(view.members[1])
        for member in view.members {
            _ = state.host(registration(.replicas(1, where: ["host": "hb"])), on: member, in: view)
        }
        state.enter(self.view(2, "a"))
        #expect(state.suspension(of: "g")?.contains("no member with those labels") == true)
    }

    /// Supplies the results of the members' placement functions.
    private func answer(_ state: inout CatalogueState, _ answers: [Character: String], in view: ClusterView) {
        for member in view.members {
            guard let answer = answers[Character(member.name)],
                let question = state.placementQuestion(
                    of: "g", in: ClusterView(number: view.number, members: view.members, rank: member.rank))
            else { continue }
            let nodes = answer.map { UInt64($0.asciiValue ?? 0) }.sorted()
            state.note(
                answer == "!" ? .failed("no disk") : .replicas(nodes), for: "g", to: question.number, on: member,
                in: view
            )
        }
    }

    @Test("Members beyond the replica count are spares")
    func othersAreSpares() {
        let view = view(1, "abcd", as: "d")
        let state = hosted(.replicas(3), in: view)
        #expect(replicas(state, view) == "abc+")
        #expect(state.placement(of: "g", in: view)?.spares == ["d"])
        #expect(state.part(in: "g", of: view) == nil)
        #expect(state.replicasElsewhere(of: "g", in: view)?.map(\.name) == ["a", "b", "c"])
        #expect(!state.wantsView(in: view))
    }

    @Test("A spare replaces a dead replica")
    func aSpareInheritsFromTheDead() {
        var state = hosted(.replicas(2), in: view(1, "abc"))
        let second = view(2, "bc", as: "c")
        state.enter(second)
        #expect(replicas(state, second) == "b+c")
        #expect(state.part(in: "g", of: second)?.isWhole == false)
        #expect(state.part(in: "g", of: second)?.sources.map(\.name) == ["b"])
    }

    @Test("A group does not wait for witnesses")
    func witnessesAreNotWaitedFor() {
        let view = view(1, "abW")
        let state = hosted(.everyone, in: view)
        #expect(replicas(state, view) == "ab+")
        #expect(state.missing(in: "g", of: view).isEmpty)
    }

    @Test("A group that never started can start on later members")
    func unstartedGroupStartsOnLaterMembers() {
        let first = view(1, "abW", as: "a")
        var state = CatalogueState()
        _ = state.host(registration(.everyone), on: first.members[0], in: first)
        state.enter(view(2, "W", as: "W"))
        #expect(!state.isLost("g"))
        let third = view(3, "Wc", as: "c")
        state.enter(third)
        _ = state.host(registration(.everyone), on: third.members[1], in: third)
        #expect(replicas(state, third) == "c+")
    }

    @Test("A group is suspended with too few replicas and resumes with enough")
    func tooFewSuspendAndEnoughResumeIt() {
        var state = hosted(.replicas(3), in: view(1, "abc"))
        #expect(state.suspension(of: "g") == nil)
        let second = view(2, "b", as: "b")
        state.enter(second)
        #expect(state.suspension(of: "g")?.contains("at least 2 replicas") == true)
        // The replica takes part in the view all the same, and keeps the state.
        #expect(state.part(in: "g", of: second)?.isWhole == true)

        let third = view(3, "bd", as: "b")
        state.enter(third)
        #expect(state.suspension(of: "g") != nil)
        _ = state.host(registration(.replicas(3)), on: third.members[1], in: third)
        #expect(state.wantsView(in: third))
        state.enter(view(4, "bd", as: "b"))
        #expect(state.suspension(of: "g") == nil)
        #expect(replicas(state, view(4, "bd")) == "b+d")
    }

    @Test("The catalogue rejects a member with another placement")
    func anotherPlacementIsRefused() {
        let view = view(1, "ab")
        var state = CatalogueState()
        _ = state.host(registration(.replicas(2)), on: view.members[0], in: view)
        let outcome = state.host(registration(.everyone), on: view.members[1], in: view)
        guard case .placementDiffers("2 replicas, at least 2") = outcome else { Issue.record("\(outcome)"); return }
        #expect(state.missing(in: "g", of: view) == ["b"])
    }

    @Test("A stateless group needs no state transfer and is never lost")
    func statelessGroupNeedsNoTransfer() {
        var state = hosted(.replicas(1), in: view(1, "ab"), hasState: false)
        let second = view(2, "b", as: "b")
        state.enter(second)
        // The only one that had a part is gone, and there was nothing to lose.
        #expect(replicas(state, second) == "b+")
        state = hosted(.replicas(2), in: view(1, "abc"), hasState: false)
        state.enter(view(2, "bc", as: "c"))
        state.enter(view(3, "c", as: "c"))
        #expect(!state.isLost("g"))
    }

    // MARK: - Leaving

    @Test("A leaving replica waits until its successor has the state")
    func leavingReplicaWaitsForItsSuccessor() {
        let first = view(1, "ab")
        var state = hosted(.replicas(1), in: first)
        #expect(!state.mayLeave(first))
        state.noteLeaving(first.members[0])
        #expect(!state.mayLeave(first))
        #expect(state.wantsView(in: first))
        let second = view(2, "ab")
        state.enter(second)
        #expect(replicas(state, second) == "a+b")
        #expect(!state.mayLeave(second))
        state.noteRestored("g", on: second.members[1], in: second)
        #expect(state.mayLeave(second))
        #expect(state.mayLeave(view(2, "ab", as: "b")))
        state.enter(view(3, "b", as: "b"))
        #expect(replicas(state, view(3, "b", as: "b")) == "b+")
    }

    @Test("A leaving replica does not wait when all members are leaving")
    func replicaDoesNotWaitWhenAllMembersLeave() {
        let view = view(1, "ab")
        var state = hosted(.everyone, in: view)
        for member in view.members { state.noteLeaving(member) }
        #expect(state.mayLeave(view))
    }

    // MARK: - Placements of a user's own

    @Test("A custom placement takes effect when all members compute the same result")
    func agreedCustomPlacementTakesEffect() {
        let first = view(1, "abc")
        var state = hosted(custom, in: first)
        #expect(state.part(in: "g", of: first) == nil)
        answer(&state, ["a": "bc", "b": "cb"], in: first)
        #expect(state.part(in: "g", of: first) == nil)
        answer(&state, ["c": "bc"], in: first)
        #expect(replicas(state, first) == "bc+")
        #expect(state.suspension(of: "g") == nil)

        // In the next view they are asked again, and meanwhile calls wait.
        let second = view(2, "abc")
        state.enter(second)
        #expect(state.suspension(of: "g") != nil)
        answer(&state, ["a": "ac", "b": "ac", "c": "ac"], in: second)
        #expect(state.wantsView(in: second))
        let third = view(3, "abc")
        state.enter(third)
        #expect(replicas(state, third) == "c+a")
        answer(&state, ["a": "ac", "b": "ac", "c": "ac"], in: third)
        #expect(state.suspension(of: "g") == nil)
        #expect(!state.wantsView(in: third))
    }

    @Test(
        "A custom placement that differs, fails or is invalid suspends the group",
        arguments: [
            (["a": "ab", "b": "b"] as [Character: String], "gave [a, b] on a, and [b] on b"),
            (["a": "ab", "b": "!"], "failed on b: no disk"), (["a": "", "b": ""], "gave no replicas"),
            (["a": "az", "b": "az"], "nodes that do not host the group"),
        ])
    func functionsThatDoNotAgreeSuspendIt(answers: [Character: String], reason: String) {
        let first = view(1, "ab")
        var state = hosted(custom, in: first)
        answer(&state, answers, in: first)
        #expect(state.suspension(of: "g")?.contains(reason) == true)
        #expect(state.part(in: "g", of: first) == nil)
        // The next view asks again.
        let second = view(2, "ab")
        state.enter(second)
        answer(&state, ["a": "ab", "b": "ab"], in: second)
        #expect(state.suspension(of: "g") == nil)
        #expect(replicas(state, second) == "ab+")
    }

    @Test("A custom placement that keeps changing suspends the group")
    func aFunctionThatNeverComesToRestSuspendsIt() {
        var state = hosted(custom, in: view(1, "ab"))
        answer(&state, ["a": "ab", "b": "ab"], in: view(1, "ab"))
        var number: UInt64 = 2
        state.enter(view(number, "ab"))
        for round in 0..<10 {
            let current = view(number, "ab")
            let choice = round % 2 == 0 ? "a" : "ab"
            answer(&state, ["a": choice, "b": choice], in: current)
            guard state.wantsView(in: current) else { break }
            number += 1
            state.enter(view(number, "ab"))
            for member in current.members { state.noteRestored("g", on: member, in: current) }
        }
        #expect(number < 8)
        #expect(state.suspension(of: "g")?.contains("each time") == true)
    }

    @Test("A placement that drops every replica with the state suspends the group")
    func theStateIsNotLeftBehind() {
        let first = view(1, "ab")
        var state = hosted(custom, in: first)
        answer(&state, ["a": "a", "b": "a"], in: first)
        let second = view(2, "ab")
        state.enter(second)
        answer(&state, ["a": "b", "b": "b"], in: second)
        #expect(state.suspension(of: "g")?.contains("leaves out every replica that has the state") == true)
        #expect(!state.wantsView(in: second))
        #expect(replicas(state, second) == "a+")
    }
}
