import LockstepFabric
import LockstepSimulation
import Testing

@testable import LockstepProtocol

/// Rules that only matter if members fail at certain moments of one decision: here the rows are written by hand.
@Suite("View decisions with dead members")
struct DeadMembersTests {
    /// The survivor, and the rows of the other members, some of which are about to die.
    private struct Cluster: ~Copyable {
        private let layout = MembershipLayout(start: 0, capacity: 256)
        private let memories: [SimulatedMemory]
        private var rows: [OwnMembershipRow] = []
        private var machine: MembershipMachine
        private let others: [MemberRecord]
        private var now: Int64 = 0

        init(of size: Int = 3, rules: Rules) {
            let layout = layout
            let members = (0..<size).map { MemberRecord(peer: Peer($0), incarnation: UInt64($0) + 1) }
            let memories = members.map { _ in SimulatedMemory(size: layout.size) }
            self.memories = memories
            others = Array(members[1...])
            machine = MembershipMachine(
                me: members[0], view: MembershipView(number: 1, members: members), region: memories[0].region,
                layout: layout,
                rules: rules, now: 0)
            for member in others {
                let place = member.peer.index
                var row = OwnMembershipRow(layout: layout, region: memories[place].region)
                row.write(member.incarnation, at: layout.incarnation)
                row.begin(1)
                row.write(1, at: \.holding, of: 1)
                rows.append(row)
                machine.noteConnected(member.peer, incarnation: member.incarnation, memories[place].peerRegion)
            }
            machine.noteInstalled(1)
        }

        /// Wedges the view in every member's row, with a promise of `ballot`.
        mutating func wedge(promising ballot: UInt64) {
            for index in rows.indices {
                rows[index].write(WedgeReport(receivedAtWedge: []).words, to: \.report, number: 0, of: 1)
                rows[index].write(1, at: \.wedged, of: 1)
                rows[index].write(ballot, at: \.promised, of: 1)
            }
            _ = step()
            machine.noteWedged(WedgeReport(receivedAtWedge: []))
            _ = step()
        }

        /// One of the others promises a ballot.
        mutating func promise(_ ballot: UInt64, at place: Int) {
            rows[place - 1].write(ballot, at: \.promised, of: 1)
        }

        /// One of the others accepts a decision with this time, or the survivor's own if there is none.
        mutating func accept(time: UInt64? = nil, in ballot: UInt64, at place: Int) {
            if let time {
                let everybody = PeerSet([0, 1, 2].map { Peer($0) })
                let decision = Decision(
                    survivors: everybody, leavers: PeerSet(), holders: everybody, dead: PeerSet(), time: time, trims: []
                )
                rows[place - 1].write(proposal: decision.words, ballot, of: 1, besideTheLast: true)
            }
            rows[place - 1].write(ballot, at: \.accepted, of: 1)
        }

        /// Kills two other members. Returns the survivor's decision, or nil if it cannot continue.
        mutating func end() -> Decision? {
            for member in others[..<2] { machine.noteDead(member.peer, incarnation: member.incarnation) }
            for _ in 0..<10 {
                for effect in step() { if case .install(let installation) = effect { return installation.decision } }
            }
            return nil
        }

        /// One of the other members alone has the state, and falls silent. True if the survivor proposes to go on without it.
        mutating func proposesWithoutHolder(at place: Int) -> Bool {
            machine.firstHolders = PeerSet([others[place - 1].peer])
            for memory in memories where memory !== memories[place] {
                memory.region.store(0, at: layout.slot(1).holding)
            }
            // All members agree on the silence, so the leader has no dispute to wait for.
            for index in rows.indices where index != place - 1 {
                rows[index].write(PeerSet([others[place - 1].peer]).bits, at: layout.suspects)
            }
            machine.noteBroken(others[place - 1].peer, incarnation: others[place - 1].incarnation)
            wedge(promising: 1)
            return MembershipRow(layout: layout, peerRegion: memories[0].peerRegion).slot(1).accepted > 0
        }

        private mutating func step() -> [MembershipEffect] {
            now += 1_000_000
            return machine.step(now: now)
        }
    }

    private func rules(without name: String?) throws -> Rules {
        try name.map { try #require(Rules.without($0)) } ?? .all
    }

    @Test("The last living member continues alone")
    func nothingWasDecided() {
        var cluster = Cluster(rules: .all)
        cluster.wedge(promising: 2)
        #expect(cluster.end()?.survivors == PeerSet([Peer(0)]))
    }

    @Test("A proposal that a dead member accepted is adopted", arguments: [nil, "adopt", "dead-value"])
    func value(missing rule: String?) throws {
        var cluster = Cluster(rules: try rules(without: rule))
        cluster.wedge(promising: 2)
        cluster.accept(time: 77, in: 2, at: 1)
        #expect((cluster.end()?.time == 77) == (rule == nil))
    }

    /// 0 has proposed in ballot 1, and 4 has accepted that. 1, 2 and 3 have decided something else in ballot 4. 1 and 2 die, and 3 is
    /// on another host, from which nothing has come yet.
    @Test("A dead member's promise blocks a lower ballot", arguments: [nil, "dead-promise"])
    func promise(missing rule: String?) throws {
        var cluster = Cluster(of: 5, rules: try rules(without: rule))
        cluster.wedge(promising: 1)
        cluster.accept(in: 1, at: 4)
        for place in [1, 2] {
            cluster.promise(4, at: place)
            cluster.accept(time: 77, in: 4, at: place)
        }
        #expect((cluster.end() == nil) == (rule == nil))
    }

    @Test("A view change waits for a silent member that has the only state", arguments: [nil, "holder"])
    func holder(missing rule: String?) throws {
        var cluster = Cluster(rules: try rules(without: rule))
        #expect(cluster.proposesWithoutHolder(at: 1) == (rule != nil))
    }

    @Test("A member that dies while writing a proposal leaves its accepted one intact", arguments: [true, false])
    func halfWritten(besideTheLast: Bool) {
        let layout = MembershipLayout(start: 0)
        let memory = SimulatedMemory(size: layout.size)
        var row = OwnMembershipRow(layout: layout, region: memory.region)
        row.begin(1)
        let decision = Decision(
            survivors: PeerSet([Peer(0)]), leavers: PeerSet(), holders: PeerSet(), dead: PeerSet(), time: 1, trims: [])
        for ballot in 1...4 as ClosedRange<UInt64> {
            row.write(proposal: decision.words, ballot, of: 1, besideTheLast: besideTheLast)
            let slot = row.reader.slot(1)
            #expect(slot.accepted == ballot - 1)
            if ballot > 1 { #expect((slot.proposal(slot.accepted) == decision) == besideTheLast) }
            row.write(ballot, at: \.accepted, of: 1)
        }
    }

    @Test("An acceptance is published before a higher promise", arguments: [true, false])
    func acceptedFirst(publishesAhead: Bool) {
        let layout = MembershipLayout(start: 0)
        let memory = SimulatedMemory(size: layout.size)
        var row = OwnMembershipRow(layout: layout, region: memory.region, publishesAhead: publishesAhead)
        row.begin(1)
        _ = row.takePublications()
        row.write(1, at: \.accepted, of: 1)
        row.write(2, at: \.promised, of: 1)
        #expect((row.takePublications().first == layout.slot(1).acceptance) == publishesAhead)
    }
}
