import LockstepFabric
import LockstepSimulation
import Testing

@testable import LockstepProtocol

@Suite("Leases at a join")
struct JoinLeaseTests {
    private final class Host {
        let memory: SimulatedMemory
        var machine: MembershipMachine

        init(_ me: MemberRecord, in view: MembershipView) {
            let layout = MembershipLayout(start: 0, capacity: 256)
            memory = SimulatedMemory(size: layout.size)
            machine = MembershipMachine(
                me: me, view: view, region: memory.region, layout: layout,
                settings: MembershipSettings(timeout: 100, heartbeatInterval: 10, backoff: 5), now: 1)
        }

        func step(at now: Int64) {
            for effect in machine.step(now: now) {
                if case .wedge = effect { machine.noteWedged(WedgeReport(receivedAtWedge: [])) }
                if case .install = effect { machine.noteInstalled(machine.view.number) }
            }
        }
    }

    @Test("All members hold a lease in the view of a join, before the next regular heartbeat")
    func holdsAtOnce() {
        let records = (0..<3).map { MemberRecord(peer: Peer($0), incarnation: UInt64($0) + 1) }
        let hosts = records.map { Host($0, in: MembershipView(number: 1, members: Array(records.prefix(2)))) }
        for host in hosts {
            for (record, other) in zip(records, hosts) where other !== host {
                host.machine.noteConnected(record.peer, incarnation: record.incarnation, other.memory.peerRegion)
            }
            host.machine.noteInstalled(1)
        }
        func settle(at now: Int64) {
            for _ in 0..<10 { for host in hosts { host.step(at: now) } }
        }
        for now: Int64 in [1, 11, 21] { settle(at: now) }
        hosts[2].machine.noteReady()
        settle(at: 22)
        for host in hosts {
            let view = host.machine.view
            let leaseEnd = host.machine.leaseEnd
            #expect(view.members == records)
            #expect(leaseEnd > 22)
        }
    }
}
