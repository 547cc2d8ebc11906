import LockstepFabric
import LockstepSimulation
import Testing

@testable import LockstepProtocol

/// A member, the leader of its view, and the rows of two others, which are written by hand.
@Suite("Suspicion of silent members")
struct SuspicionTests {
    private struct Cluster: ~Copyable {
        private let layout = MembershipLayout(start: 0, capacity: 256)
        private let memories: [SimulatedMemory]
        private var rows: [OwnMembershipRow] = []
        private var machine: MembershipMachine
        private var now: Int64 = 0

        init() {
            let members = (0..<3).map { MemberRecord(peer: Peer($0), incarnation: UInt64($0) + 1) }
            let layout = layout
            let memories = members.map { _ in SimulatedMemory(size: layout.size) }
            self.memories = memories
            machine = MembershipMachine(
                me: members[0], view: MembershipView(number: 1, members: members), region: memories[0].region,
                layout: layout, settings: MembershipSettings(timeout: 100, heartbeatInterval: 10, backoff: 5), now: 0)
            for member in members[1...] {
                let memory = memories[member.peer.index]
                var row = OwnMembershipRow(layout: layout, region: memory.region)
                row.write(member.incarnation, at: layout.incarnation)
                row.begin(1)
                row.write(1, at: \.holding, of: 1)
                rows.append(row)
                machine.noteConnected(member.peer, incarnation: member.incarnation, memory.peerRegion)
            }
            machine.noteInstalled(1)
        }

        /// Lets time pass while some of the others echo all heartbeats. Returns how the next view begins if one does.
        @discardableResult
        mutating func pass(_ time: Int64, hearing places: [Int]) -> Decision? {
            let end = now + time
            while now < end {
                now += 10
                for place in places {
                    rows[place - 1].write(Echo(UInt64(now - 10), isGrant: false).word, at: layout.echo(of: Peer(0)))
                }
                for effect in machine.step(now: now) {
                    if case .wedge = effect { machine.noteWedged(WedgeReport(receivedAtWedge: [])) }
                }
            }
            let proposed = MembershipRow(layout: layout, peerRegion: memories[0].peerRegion).slot(1)
            return proposed.accepted > 0 ? proposed.proposal(proposed.accepted) : nil
        }

        /// The places of those that are suspected after a time.
        mutating func suspects(after time: Int64, hearing places: [Int]) -> [Int] {
            pass(time, hearing: places)
            return machine.suspects.map(\.index)
        }

        /// Both others are wedged and follow this one.
        mutating func wedge() {
            for index in rows.indices {
                rows[index].write(WedgeReport(receivedAtWedge: []).words, to: \.report, number: 0, of: 1)
                rows[index].write(1, at: \.wedged, of: 1)
                rows[index].write(1, at: \.promised, of: 1)
            }
        }

        /// One of the others suspects these.
        mutating func accuse(_ accused: [Int], by place: Int) {
            rows[place - 1].write(PeerSet(accused.map { Peer($0) }).bits, at: layout.suspects)
        }
    }

    @Test("Each silent member gets a new timeout when the majority returns")
    func theLastToComeBackIsNotLeftOut() {
        var cluster = Cluster()
        #expect(cluster.suspects(after: 200, hearing: []) == [1, 2])
        #expect(cluster.suspects(after: 10, hearing: [1]) == [])
        #expect(cluster.suspects(after: 90, hearing: [1]) == [])
        #expect(cluster.suspects(after: 20, hearing: [1]) == [2])
        // The majority was there all the time.
        #expect(cluster.suspects(after: 200, hearing: [1]) == [2])
    }

    /// This member and one of the others were paused.
    @Test("A view change waits for a member that does not hear the others yet")
    func theOnlyOneThatWasAwakeIsNotLeftOut() {
        var cluster = Cluster()
        cluster.accuse([0, 2], by: 1)
        cluster.wedge()
        #expect(cluster.pass(50, hearing: [1, 2]) == nil)
        cluster.accuse([], by: 1)
        #expect(cluster.pass(20, hearing: [1, 2])?.survivors.count == 3)
    }

    @Test("A member that does not hear the others for one and a half timeouts is left out")
    func deafMemberIsLeftOut() {
        var cluster = Cluster()
        cluster.accuse([0, 2], by: 1)
        cluster.wedge()
        #expect(cluster.pass(120, hearing: [1, 2]) == nil)
        #expect(cluster.pass(60, hearing: [1, 2])?.survivors == PeerSet([Peer(0), Peer(2)]))
    }
}
