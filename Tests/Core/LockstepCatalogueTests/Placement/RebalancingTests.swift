import LockstepCoreTesting
import LockstepFabric
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepEngine
@testable import LockstepFixtures

/// The catalogue of a cluster whose members do at once all that it asks for.
private struct PlacedCluster {
    private var state = CatalogueState()
    private(set) var view = ClusterView(number: 0, members: [], rank: 0)
    let groups: [GroupID]
    /// The number of replicas that members have been given since the groups began.
    private(set) var transfers = 0

    init(members count: Int, groups: Int, zones: Int, families: Int = 1) {
        self.groups = (0..<groups).map { GroupID("g\($0 * families / groups)/\($0)") }
        join((0..<count).map { ($0, $0 % zones) })
    }

    mutating func join(_ nodes: [(number: Int, zone: Int)]) {
        enter(
            view.members.map { ($0.incarnation, $0.labels) }
                + nodes.map { (UInt64($0.number + 1), ["zone": "z\($0.zone)", "host": "h\($0.number)"]) })
        for member in view.members.suffix(nodes.count) {
            for group in groups {
                let registration = Registration(
                    group: group, schema: ActorSchema(type: "A", methods: []), plan: ReplicaPlacement.replicas(3).plan,
                    place: GroupPlace(rows: 1 << 16, rings: 1 << 17, ringSize: 4096))
                _ = state.host(registration, on: member, in: view)
            }
        }
    }

    mutating func remove(_ rank: Int) {
        enter(view.members.filter { $0.rank != rank }.map { ($0.incarnation, $0.labels) })
    }

    private mutating func enter(_ nodes: [(incarnation: UInt64, labels: NodeLabels)]) {
        let members = nodes.enumerated().map { rank, node in
            ClusterView.Member(
                name: "n\(node.incarnation)", rank: rank, incarnation: node.incarnation, processID: 1,
                traits: NodeTraits(.member, node.labels), regionSize: 1 << 20, peer: Peer(rank))
        }
        view = ClusterView(number: view.number + 1, members: members, rank: 0)
        state.enter(view)
        for group in groups {
            guard let placement = state.placement(of: group, in: view), !placement.restoring.isEmpty else { continue }
            #expect(placement.replicas.count >= 2)
            for member in members where placement.restoring.contains(member.name) {
                state.noteRestored(group.name, on: member, in: view)
                transfers += 1
            }
            for member in state.senders(of: group, in: view) {
                let own = ClusterView(number: view.number, members: members, rank: member.rank)
                if case .leavingReplica(let move) = state.way(to: group, in: own) {
                    state.noteDrained(group.name, move: move)
                }
            }
        }
    }

    /// Balances the replicas, and returns the number of views that this has taken.
    mutating func settle() -> Int {
        let first = view.number
        while state.needsBalance(in: view), view.number < first + 20 {
            state.balance(in: view)
            #expect(state.wantsView(in: view))
            enter(view.members.map { ($0.incarnation, $0.labels) })
        }
        return Int(view.number - first)
    }

    var replicas: [[ClusterView.Member]] { groups.map { state.senders(of: $0, in: view) } }

    var loads: [Int] { replicas.joined().reduce(into: view.members.map { _ in 0 }) { $0[$1.rank] += 1 } }

    var spread: Int { (loads.max() ?? 0) - (loads.min() ?? 0) }
}

@Suite("Rebalancing in the catalogue", .timeLimit(.minutes(2)))
struct RebalancingPlanTests {
    @Test("The 64th member takes only its share of 1,024 shards, in two views")
    func atFullSize() {
        var cluster = PlacedCluster(members: 63, groups: 1024, zones: 1)
        #expect(cluster.spread <= 1 && cluster.settle() == 0)
        cluster.join([(63, 0)])
        #expect(cluster.settle() == 2)
        #expect(cluster.loads.allSatisfy { $0 == 48 } && cluster.transfers == 48)
        cluster.remove(5)
        _ = cluster.settle()
        #expect(cluster.spread <= 1 && cluster.transfers <= 96 + 4)
        #expect(cluster.replicas.allSatisfy { $0.count == 3 })
    }

    @Test("New members take half of the shards of each actor, and not all shards of one actor")
    func families() {
        var cluster = PlacedCluster(members: 3, groups: 12, zones: 1, families: 2)
        for number in 3..<6 {
            cluster.join([(number, 0)])
            _ = cluster.settle()
        }
        #expect(
            Dictionary(grouping: cluster.replicas.prefix(6).joined(), by: \.rank).values.allSatisfy { $0.count == 3 })
        #expect(cluster.spread == 0)
    }

    @Test("Replicas move apart when a new zone joins, and stay apart when its members differ in number")
    func zones() {
        var cluster = PlacedCluster(members: 4, groups: 30, zones: 2)
        cluster.join([(4, 2), (5, 2), (6, 2)])
        _ = cluster.settle()
        #expect(cluster.replicas.allSatisfy { Set($0.map(\.labels.zone)).count == 3 && $0.count == 3 })
        #expect(cluster.loads == [15, 15, 15, 15, 10, 10, 10])
    }
}

@Suite("Rebalancing", .timeLimit(.minutes(2)))
struct RebalancingTests {
    @Test("Three new members take replicas while the calls of all members go on, each once", arguments: [false, true])
    func inARunningCluster(isDurable: Bool) async throws {
        try await DurableCluster.with { cluster in
            let options = isDurable ? DurableCluster.options : GroupOptions()
            func host(on nodes: [Node]) async throws -> [[Diary.Handle]] {
                var all: [[Diary.Handle]] = []
                for node in nodes {
                    all.append([])
                    for group in 0..<4 {
                        all[all.count - 1].append(
                            try await node.host(GroupID("g\(group)"), placement: .replicas(3), options: options) {
                                Diary(actorSystem: $0)
                            })
                    }
                }
                return all
            }
            let old = try await host(on: cluster.start("abc"))
            let callers = old.joined().map { diary in
                Task {
                    var count = 0
                    repeat {
                        count += try await Task { try await diary.add(0) }.value > 0 ? 1 : 0
                    } while (try? await Task.sleep(for: .milliseconds(5))) != nil
                    return count
                }
            }
            defer { for caller in callers { caller.cancel() } }
            let new = try await host(on: cluster.start("def"))
            var loads: [String: Int] = [:]
            while loads.count < 6 || loads.values.contains(where: { $0 != 2 }) {
                try await Task.sleep(for: .milliseconds(20))
                loads = [:]
                for diary in old[0] {
                    for name in try await diary.group.status().placement.replicas { loads[name, default: 0] += 1 }
                }
            }
            var made = 0
            var found = 0
            for caller in callers { caller.cancel() }
            for caller in callers { made += try await caller.value }
            for diary in new[0] { found += try await diary.all().count }
            #expect(made == found)
        }
    }
}
