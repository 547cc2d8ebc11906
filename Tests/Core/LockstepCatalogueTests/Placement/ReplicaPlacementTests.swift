import LockstepCoreTesting
import LockstepFabric
import Testing

@testable import Lockstep
@testable import LockstepCluster

@Suite("Replica placements")
struct ReplicaPlacementTests {
    /// Members in rank order, with the labels of each.
    private func members(_ labels: [NodeLabels]) -> [ClusterView.Member] {
        labels.enumerated().map { rank, labels in
            ClusterView.Member(
                name: "n\(rank)", rank: rank, incarnation: UInt64(rank + 1), processID: 1,
                traits: NodeTraits(.member, labels), regionSize: 1 << 20, peer: Peer(rank)
            )
        }
    }

    private func plain(_ count: Int) -> [ClusterView.Member] { members((0..<count).map { ["host": "h\($0)"] }) }

    private func ranks(_ members: [ClusterView.Member]) -> [Int] { members.map(\.rank) }

    @Test("The `everyone` placement puts a replica on every member")
    func everyoneHasOne() throws {
        #expect(
            ranks(try ReplicaPlacement.everyone.assign(ReplicaPlacement.Context(members: plain(4)))) == [0, 1, 2, 3])
    }

    @Test("Replicas go to the lowest ranks when members are alike")
    func theFirstHaveThemWhereAllAreAlike() throws {
        #expect(
            ranks(try ReplicaPlacement.replicas(3).assign(ReplicaPlacement.Context(members: plain(5)))) == [0, 1, 2])
        #expect(ranks(try ReplicaPlacement.replicas(3).assign(ReplicaPlacement.Context(members: plain(2)))) == [0, 1])
        #expect(ranks(try ReplicaPlacement.replicas(3).assign(ReplicaPlacement.Context(members: []))) == [])
    }

    @Test("Replicas are spread over zones, then racks, then hosts")
    func theyAreInDifferentZonesThenRacksThenHosts() throws {
        let zones = members([["zone": "a"], ["zone": "a"], ["zone": "b"], ["zone": "c"]])
        #expect(ranks(try ReplicaPlacement.replicas(3).assign(ReplicaPlacement.Context(members: zones))) == [0, 2, 3])
        let racks = members([
            ["zone": "a", "rack": "1"], ["zone": "a", "rack": "1"], ["zone": "a", "rack": "2"],
        ])
        #expect(ranks(try ReplicaPlacement.replicas(2).assign(ReplicaPlacement.Context(members: racks))) == [0, 2])
        let hosts = members([["host": "x"], ["host": "x"], ["host": "y"]])
        #expect(ranks(try ReplicaPlacement.replicas(2).assign(ReplicaPlacement.Context(members: hosts))) == [0, 2])
    }

    @Test("A member keeps its replica even if another would improve the spread")
    func memberKeepsItsReplicaDespiteABetterSpread() throws {
        let nodes = members([["zone": "a"], ["zone": "a"], ["zone": "b"]])
        let request = ReplicaPlacement.Context(members: nodes, current: [nodes[0], nodes[1]])
        #expect(ranks(try ReplicaPlacement.replicas(2).assign(request)) == [0, 1])
    }

    @Test(
        "A remaining member keeps its replicas through random joins and departures",
        arguments: 1...50 as ClosedRange<UInt64>)
    func isStable(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let all = members((0..<12).map { ["zone": "z\($0 % 4)", "rack": "r\($0 % 6)", "host": "h\($0)"] })
        let placement = ReplicaPlacement.replicas(random.pick(1...5))
        var current: [ClusterView.Member] = []
        for _ in 0..<30 {
            let here = all.filter { _ in random.pick(0...3) > 0 }
            let next = try placement.assign(ReplicaPlacement.Context(members: here, current: current))
            #expect(Set(current.filter(here.contains)).isSubset(of: next))
            #expect(Set(next).count == next.count && Set(next).isSubset(of: here))
            #expect(next == next.sorted { $0.rank < $1.rank })
            current = next
        }
    }

    @Test(
        "An invalid placement is rejected",
        arguments: [
            ReplicaPlacement.everyone(atLeast: 0), .replicas(0), .replicas(65), .replicas(3, atLeast: 4),
            .replicas(3, atLeast: 0),
            .custom(String(repeating: "x", count: 65)) { _ in [] },
        ])
    func invalidPlacementIsRejected(placement: ReplicaPlacement) {
        let failure = #expect(throws: LockstepError.self) { try placement.check() }
        #expect(failure?.code == .invalidConfiguration)
    }

    @Test("A placement's description gives its kind and counts")
    func descriptionGivesKindAndCounts() {
        #expect("\(ReplicaPlacement.everyone)" == "everyone")
        #expect("\(ReplicaPlacement.replicas(3))" == "3 replicas, at least 2")
        #expect("\(ReplicaPlacement.custom("mine") { _ in [] })" == "\"mine\"")
    }
}
