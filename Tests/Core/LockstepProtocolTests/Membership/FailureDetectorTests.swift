import LockstepCoreTesting
import LockstepFabric
import LockstepSimulation
import Testing

@testable import LockstepProtocol

@Suite("The failure detector")
struct FailureDetectorTests {
    /// A node and its only peer, whose row is written by hand.
    private final class Pair {
        let layout = MembershipLayout(start: 0)
        let memory: SimulatedMemory
        let peer = MemberRecord(peer: Peer(1), incarnation: 7)
        private var detector: FailureDetector
        private var now: Int64 = 0

        init(grace: Int64) {
            memory = SimulatedMemory(size: layout.size)
            let settings = MembershipSettings(timeout: 100, heartbeatInterval: 10, backoff: 5, grace: grace)
            detector = FailureDetector(me: Peer(0), settings: settings, rules: .all, now: 0)
            connect()
        }

        func connect() {
            let row = MembershipRow(layout: layout, peerRegion: memory.peerRegion)
            detector.connect(peer.peer, incarnation: peer.incarnation, row)
        }

        func begin() { detector.noteBegun(peer.peer, incarnation: peer.incarnation) }

        func bury() { detector.bury(peer.peer, incarnation: peer.incarnation) }

        func excuse() { detector.excuse(peer.peer, incarnation: peer.incarnation) }

        func overdue(at time: Int64) -> PeerSet { detector.overdue(at: time) }

        /// Lets time pass, and says whether the peer is heard then.
        func isHeard(at time: Int64) -> Bool {
            while now < time {
                now += 10
                detector.advance(to: now)
            }
            return detector.hears(peer)
        }

        func echo(_ heartbeat: UInt64) {
            memory.region.store(Echo(heartbeat, isGrant: false).word, at: layout.echo(of: Peer(0)))
        }
    }

    @Test("A peer is suspected one timeout after its last echo")
    func peerIsSuspectedAfterTheTimeout() {
        let pair = Pair(grace: 0)
        #expect(pair.isHeard(at: 100))
        #expect(!pair.isHeard(at: 110))
        pair.echo(100)
        #expect(pair.isHeard(at: 200))
        #expect(!pair.isHeard(at: 210))
    }

    @Test("A node with a longer timeout than a peer sends heartbeats as often as that peer needs them")
    func heartbeatsFollowTheShortestTimeout() {
        let layout = MembershipLayout(start: 0)
        let memory = SimulatedMemory(size: layout.size)
        memory.region.store(UInt64(100), at: layout.timeout)
        let settings = MembershipSettings(timeout: 1000, heartbeatInterval: 200, backoff: 5)
        var detector = FailureDetector(me: Peer(0), settings: settings, rules: .all, now: 0)
        detector.connect(Peer(1), incarnation: 7, MembershipRow(layout: layout, peerRegion: memory.peerRegion))
        let isDue = detector.isBeatDue()
        #expect(isDue && detector.deadline == 20)
    }

    @Test("A member with a longer timeout is not left out before its own lease has ended")
    func grantsFollowTheHoldersTimeout() {
        let holder = MemberRecord(peer: Peer(1), incarnation: 7)
        var leases = Leases(settings: MembershipSettings(timeout: 100, heartbeatInterval: 10, backoff: 5), now: 0)
        leases.give(1, to: holder)
        leases.begin(0)
        leases.begin(700)
        #expect(leases.waitsFor(holder, timeout: 100) == nil)
        #expect(leases.waitsFor(holder, timeout: 1000) == 825)
    }

    @Test("A new peer gets a grace period")
    func newPeerGetsAGracePeriod() {
        let pair = Pair(grace: 1_000)
        #expect(pair.isHeard(at: 1_100))
        #expect(!pair.isHeard(at: 1_110))
    }

    @Test("A peer's first echo ends its grace period for good")
    func firstEchoEndsTheGracePeriod() {
        let pair = Pair(grace: 1_000)
        pair.echo(50)
        #expect(pair.isHeard(at: 150))
        #expect(!pair.isHeard(at: 160))
        pair.connect()
        #expect(!pair.isHeard(at: 170))
    }

    /// The peer has installed the view, and has not echoed a heartbeat.
    @Test("A peer's grace period ends when it installs the view")
    func installedViewEndsTheGracePeriod() {
        let pair = Pair(grace: 1_000)
        #expect(pair.isHeard(at: 500))
        pair.begin()
        #expect(pair.isHeard(at: 600))
        #expect(!pair.isHeard(at: 610))
    }

    @Test("A dead peer stays suspected after it is connected again")
    func theDeadAreNeverHeardAgain() {
        let pair = Pair(grace: 0)
        pair.bury()
        pair.connect()
        #expect(!pair.isHeard(at: 10))
    }

    @Test("An overdue peer that is excused gets more time")
    func excusedPeerGetsMoreTime() {
        let pair = Pair(grace: 0)
        #expect(pair.isHeard(at: 100) && pair.overdue(at: 100).isEmpty)
        #expect(pair.overdue(at: 110) == PeerSet([Peer(1)]))
        pair.excuse()
        #expect(pair.isHeard(at: 120))
        #expect(!pair.isHeard(at: 130))
    }

    @Test("A peer is excused for at most twenty timeouts")
    func excuseEndsAfterTwentyTimeouts() {
        let pair = Pair(grace: 0)
        #expect(pair.isHeard(at: 100))
        for time in stride(from: Int64(110), through: 2_000, by: 10) {
            #expect(pair.overdue(at: time) == PeerSet([Peer(1)]))
            pair.excuse()
            #expect(pair.isHeard(at: time))
        }
        #expect(pair.overdue(at: 2_010).isEmpty)
        pair.excuse()
        #expect(!pair.isHeard(at: 2_010))
    }

    @Test("A dead peer cannot be excused")
    func noExcuseBringsTheDeadBack() {
        let pair = Pair(grace: 0)
        pair.bury()
        #expect(pair.overdue(at: 200).isEmpty)
        pair.excuse()
        #expect(!pair.isHeard(at: 10))
    }
}
