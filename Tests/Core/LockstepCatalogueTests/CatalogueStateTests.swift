import LockstepFabric
import LockstepProtocol
import Testing

@testable import Lockstep
@testable import LockstepEncoding
@testable import LockstepEngine
@testable import LockstepFixtures

@Suite("The catalogue of groups")
struct CatalogueStateTests {
    private let place = GroupPlace(rows: 1 << 16, rings: 1 << 17, ringSize: 4096)

    private func view(_ number: UInt64, _ names: String, as name: Character) -> ClusterView {
        let members = names.enumerated().map { rank, name in
            ClusterView.Member(
                name: String(name), rank: rank, incarnation: UInt64(name.asciiValue ?? 0), processID: 1,
                regionSize: 1 << 20, peer: Peer(rank)
            )
        }
        return ClusterView(number: number, members: members, rank: members.firstIndex { $0.name == String(name) } ?? 0)
    }

    private func registration(_ methods: [ActorSchema.Method] = [], level: Int = 1) -> Registration {
        Registration(group: "g", schema: ActorSchema(type: "Ledger", level: level, methods: methods), place: place)
    }

    /// A group that all members of a view host.
    private func hosted(in view: ClusterView) -> CatalogueState {
        var state = CatalogueState()
        for member in view.members { _ = state.host(registration(), on: member, in: view) }
        return state
    }

    private func isAccepted(_ outcome: Registration.Outcome) -> Bool {
        if case .accepted = outcome { true } else { false }
    }

    @Test("A group starts when every member hosts it")
    func aGroupBeginsWhenEveryMemberHostsIt() {
        let view = view(1, "abc", as: "b")
        var state = CatalogueState()
        for member in view.members {
            #expect(state.part(in: "g", of: view) == nil)
            #expect(isAccepted(state.host(registration(), on: member, in: view)))
        }
        let part = state.part(in: "g", of: view)
        #expect(part?.members.map(\.name) == ["a", "b", "c"])
        #expect(part?.layout.me == 1)
        #expect(part?.isWhole == true)
        #expect(state.missing(in: "g", of: view) == [])
    }

    @Test("A group continues without members that are gone")
    func groupContinuesWithoutDepartedMembers() {
        let first = view(1, "abc", as: "c")
        var state = hosted(in: first)
        let second = view(2, "ac", as: "c")
        state.enter(second)
        let part = state.part(in: "g", of: second)
        #expect(part?.members.map(\.name) == ["a", "c"])
        #expect(part?.layout.me == 1)
        #expect(part?.isWhole == true)
    }

    @Test("A group starts without a member that died before hosting it")
    func itBeginsWithoutAMemberThatDiedBeforeItHostedIt() {
        let first = view(1, "abc", as: "a")
        var state = CatalogueState()
        for member in first.members.prefix(2) { _ = state.host(registration(), on: member, in: first) }
        #expect(state.missing(in: "g", of: first) == ["c"])
        let second = view(2, "ab", as: "a")
        state.enter(second)
        #expect(state.part(in: "g", of: second)?.members.count == 2)
    }

    @Test("A late member becomes a replica in the next view and needs the state")
    func lateMemberBecomesAReplicaInTheNextView() {
        let first = view(1, "ab", as: "a")
        var state = hosted(in: first)
        let second = view(2, "abc", as: "c")
        state.enter(second)
        #expect(!state.wantsView(in: second))
        #expect(state.part(in: "g", of: view(2, "abc", as: "a"))?.members.count == 2)
        #expect(isAccepted(state.host(registration(), on: second.members[2], in: second)))
        #expect(state.wantsView(in: second))
        #expect(state.part(in: "g", of: second) == nil)

        let third = view(3, "abc", as: "c")
        state.enter(third)
        #expect(!state.wantsView(in: second))
        let part = state.part(in: "g", of: third)
        #expect(part?.members.count == 3)
        #expect(part?.isWhole == false)
        #expect(part?.sources.map(\.name) == ["a", "b"])

        state.noteRestored("g", on: third.members[2], in: third)
        #expect(state.part(in: "g", of: third)?.isWhole == true)
    }

    @Test("A group whose state no member has is lost and does not restart")
    func lostGroupDoesNotRestart() {
        let first = view(1, "ab", as: "b")
        var state = hosted(in: first)
        let second = view(2, "abc", as: "c")
        state.enter(second)
        _ = state.host(registration(), on: second.members[2], in: second)
        state.enter(view(3, "abc", as: "c"))
        let last = view(4, "c", as: "c")
        state.enter(last)
        state.noteUnrestored("g", on: last.members[0])
        #expect(state.isLost("g"))
        #expect(state.part(in: "g", of: last) == nil)
        guard case .stateLost = state.host(registration(), on: last.members[0], in: last) else {
            Issue.record("a lost group must refuse a new host")
            return
        }
    }

    /// A group of b and c: c was being given its state, of which b alone was known to have it, and b has gone. d comes later.
    private func searched() -> (state: CatalogueState, view: ClusterView) {
        let first = view(1, "b", as: "b")
        var state = hosted(in: first)
        let second = view(2, "bcd", as: "b")
        state.enter(second)
        for member in second.members.dropFirst() { _ = state.host(registration(), on: member, in: second) }
        state.enter(view(3, "bcd", as: "b"))
        let fourth = view(4, "cd", as: "c")
        state.enter(fourth)
        return (state, fourth)
    }

    /// b has died as the group began to rest: its actor hears of that when the group goes on, a view later.
    @Test("A suspended group learns of dead members when it resumes")
    func theDeadOfAViewInWhichAGroupRestsAreToldLater() throws {
        let schema = ActorSchema(type: "Locks", methods: [], isViewAware: true)
        let registration = Registration(group: "g", schema: schema, place: place)
        func view(_ number: UInt64, _ names: String, failed: [ClusterView.Member] = []) -> ClusterView {
            let plain = self.view(number, names, as: "c")
            let change = ClusterView.Change(
                time: Timestamp(nanoseconds: 1), joined: [], left: [], failed: failed, silent: [])
            return ClusterView(number: number, members: plain.members, rank: plain.rank, change: change)
        }
        var state = CatalogueState()
        let first = view(1, "bc")
        _ = state.host(registration, on: first.members[0], in: view(1, "b"))
        state.enter(first)
        _ = state.host(registration, on: first.members[1], in: first)
        state.enter(view(2, "bc"))
        let third = view(3, "c", failed: [first.members[0]])
        state.enter(third)
        #expect(state.isSearching && state.part(in: "g", of: third) == nil)
        state.noteRestored("g", on: third.members[0], in: third)
        let fourth = view(4, "c")
        state.enter(fourth)
        let changes = [third, fourth].compactMap(\.change)
        #expect(state.part(in: "g", of: fourth, after: changes)?.change?.gone.map(\.name) == ["b"])
    }

    @Test("Members that were receiving the state are asked before it is declared lost")
    func receivingMembersAreAskedBeforeALoss() {
        var (state, view) = searched()
        #expect(!state.isLost("g"))
        #expect(state.asksForState(of: "g", in: view))
        #expect(state.part(in: "g", of: view) == nil)
        #expect(state.holders(in: view, restored: []).map(\.possible) == [PeerSet(view.members.map(\.peer))])
        #expect(state.holders(in: view, restored: ["g"]).map(\.known) == [PeerSet([view.me.peer])])
        #expect(!state.mayLeave(view))
        state.noteUnrestored("g", on: view.members[1])
        #expect(!state.isLost("g") && !state.wantsView(in: view))
        state.noteRestored("g", on: view.members[0], in: view)
        #expect(state.wantsView(in: view))
        let next = self.view(5, "cd", as: "d")
        state.enter(next)
        #expect(state.part(in: "g", of: next)?.sources.map(\.name) == ["c"])
        #expect(state.suspension(of: "g") == nil)
    }

    @Test("The catalogue rejects groups beyond its limit")
    func thereAreNoMoreGroupsThanReportsHaveRoomFor() {
        let view = view(1, "a", as: "a")
        var state = CatalogueState()
        func host(_ name: String) -> Registration.Outcome {
            let schema = ActorSchema(type: "Ledger", level: 1, methods: [])
            return state.host(
                Registration(group: GroupID(name), schema: schema, place: place), on: view.members[0], in: view)
        }
        for number in 0..<CatalogueState.groupsMax { #expect(isAccepted(host("g\(number)"))) }
        guard case .tooMany = host("another") else { Issue.record("there is no room for another group"); return }
        #expect(isAccepted(host("g0")))
    }

    @Test("A state is lost once every member reports that it has no copy")
    func stateIsLostWithoutAnyCopy() {
        var (state, view) = searched()
        for member in view.members { state.noteUnrestored("g", on: member) }
        #expect(state.isLost("g"))
    }

    @Test("A member with a conflicting method is told which method differs")
    func aMemberWithAnotherMethodIsToldWhyItCannotHost() {
        let view = view(1, "ab", as: "a")
        var state = CatalogueState()
        let method = { (kind: ActorSchema.Method.Kind) in
            ActorSchema.Method(number: 7, name: "run()", kind: kind, signature: ["Int"])
        }
        _ = state.host(registration([method(.update)]), on: view.members[0], in: view)
        guard case .differs(let why) = state.host(registration([method(.query)]), on: view.members[1], in: view) else {
            Issue.record("a query and an update of one name must differ")
            return
        }
        #expect(why.contains("run()"))
    }

    @Test("A group's level is the lowest among its replicas and never falls")
    func itsLevelIsTheLeastOfItsReplicasAndNeverFalls() {
        let first = view(1, "ab", as: "a")
        var state = CatalogueState()
        for (member, level) in zip(first.members, [2, 3]) {
            _ = state.host(registration(level: level), on: member, in: first)
        }
        #expect(state.part(in: "g", of: first)?.level == 2)

        let second = view(2, "bc", as: "b")
        state.enter(second)
        #expect(state.part(in: "g", of: second)?.level == 3)
        guard case .differs(let why) = state.host(registration(level: 2), on: second.members[1], in: second) else {
            Issue.record("a member of a lower level must be refused")
            return
        }
        #expect(why == "they are at level 3, and Ledger is of level 2 on c")
    }

    @Test("A member of an older release gets the state from a replica that it can read")
    func olderReleaseGetsAReadableState() {
        let first = view(1, "ab", as: "a")
        var state = CatalogueState()
        for (member, level) in zip(first.members, [2, 1]) {
            _ = state.host(registration(level: level), on: member, in: first)
        }
        let second = view(2, "abc", as: "c")
        state.enter(second)
        _ = state.host(registration(level: 1), on: second.members[2], in: second)
        let third = view(3, "abc", as: "c")
        state.enter(third)
        #expect(state.part(in: "g", of: third)?.level == 1)
        #expect(state.part(in: "g", of: third)?.sources.map(\.name) == ["b"])
    }

    @Test("The catalogue survives encoding for a new member")
    func itSurvivesTheWayToANewcomer() throws {
        let view = view(1, "ab", as: "b")
        let state = hosted(in: view)
        var bytes = CallArguments()
        try bytes.add(state)
        let copy = try bytes.bytes.withUnsafeBytes { payload in
            var reader = WireReader(payload)
            return try reader.read(CatalogueState.self)
        }
        #expect(copy.part(in: "g", of: view)?.groupNumber == state.part(in: "g", of: view)?.groupNumber)
    }
}
