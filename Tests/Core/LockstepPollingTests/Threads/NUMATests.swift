import CLockstep
import LockstepCoreTesting
import LockstepFabric
import LockstepProtocol
import Testing

@testable import Lockstep
@testable import LockstepEngine
@testable import LockstepFixtures

/// Where there are several NUMA nodes: in the rig, or on a host that has them.
@Suite(
    "Pollers on NUMA nodes", .enabled(if: (try? NodeConfiguration.PollerPlan.automatic.homes(near: nil).count) ?? 1 > 1)
)
struct NUMATests {
    @Test("Each poller keeps its thread and memory on its NUMA node")
    func eachPollerKeepsToItsNodeWithItsMemory() async throws {
        try await withCluster(of: 2) { nodes in
            let status = try await nodes[0].status
            let places = status.pollers.compactMap(\.numaNode)
            #expect(places.count == status.pollers.count && Set(places).count == places.count)
            for (poller, place) in places.enumerated() {
                var options = GroupOptions()
                options.poller = poller
                let group = GroupID("group \(poller)")
                let ledgers = try await hostEverywhere(group, on: nodes, options: options) { Ledger(actorSystem: $0) }
                #expect(try await ledgers[1].deposit(1, to: "x") == 1)
                try await check(poller, place, on: nodes[0])
            }
        }
    }

    @Test("Over RDMA, the rings that a poller writes and the copies that it polls lie on its NUMA node")
    func ringsOverRDMA() async throws {
        let rig = try Rig()
        let nodes = try await rig.found()
        for (poller, place) in try await nodes[0].status.pollers.compactMap(\.numaNode).enumerated() {
            var options = GroupOptions()
            options.poller = poller
            let ledgers = try await hostEverywhere(GroupID("group \(poller)"), on: nodes, options: options) {
                Ledger(actorSystem: $0)
            }
            // A replica that joins after an update has no page for that update in its copy of the sender's ring.
            for ledger in ledgers { try await ledger.group.wait(forMembers: nodes.count) }
            for ledger in ledgers { _ = try await ledger.store([UInt8](repeating: 1, count: 10_000)) }
            for node in nodes {
                let registry = node.lifecycle.incarnation.registry
                let places = try await registry.on(registry.pollers.all[poller]) { loop in
                    let part = loop.groupTable.value.engines.last.flatMap { $0 }?.value.active?.value.part
                    return part?.layout.members.map { member in
                        let ring = loop.fabric.peerRegion(of: member.peer).bytes(member.ring)
                        return Int(lockstep_numa_node_of(ring.baseAddress))
                    }
                }
                #expect(places == [place, place, place])
            }
        }
        await leave(nodes)
    }

    /// Checks the NUMA node of a poller's cores, rings and allocations.
    private func check(_ poller: Int, _ place: Int, on node: Node) async throws {
        let registry = node.lifecycle.incarnation.registry
        let (cores, ring, heap) = try await registry.on(registry.pollers.all[poller]) { loop in
            let cores = CoreSet.ofThisThread
            let part = loop.groupTable.value.engines.last.flatMap { $0 }?.value.active?.value.part
            let ring = part.flatMap { registry.numaNode(at: $0.layout.members[$0.layout.me].ring.lowerBound) }
            let bytes = [UInt8](repeating: 1, count: 1 << 22)
            let heap = bytes.withUnsafeBytes { lockstep_numa_node_of($0.baseAddress! + (1 << 21)) }
            return (cores, ring, Int(heap))
        }
        #expect(cores == CoreSet(ofNUMANode: place))
        #expect(ring == place)
        #expect(heap == place)
    }

    @Test("The first poller runs on the device's NUMA node")
    func theNodeOfTheDeviceComesFirst() throws {
        let all = try NodeConfiguration.PollerPlan.automatic.homes(near: nil).compactMap(\.numaNode)
        let last = try #require(all.last)
        #expect(try NodeConfiguration.PollerPlan.automatic.homes(near: last).first?.numaNode == last)
        #expect(try NodeConfiguration.PollerPlan.numaNodes([last]).homes(near: nil) == [PollerHome(numaNode: last)])
    }
}
