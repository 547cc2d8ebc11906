import Foundation
import LockstepCoreTesting
import LockstepFabric
import LockstepLog
import LockstepProtocol
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepEngine
@testable import LockstepFixtures

/// Encodes equal values in different orders.
struct LooseTags: Codable {
    var tags: Set<Int> = []

    init(_ tags: Set<Int>) { self.tags = tags }
    init(from decoder: any Decoder) throws { tags = Set(try [Int](from: decoder)) }
    func encode(to encoder: any Encoder) throws { try Array(tags).encode(to: encoder) }
}

/// Its replicas differ after `draw()` if they have different lots.
@Replicated
distributed actor Raffle {
    private var winner = 0
    private var steps = 0
    private var loose = LooseTags([])
    private var visible: Set<Int> = []
    private var nested: [Set<String>] = []
    @Local private var lot: Int

    init(lot: Int, actorSystem: LockstepSystem) {
        self.lot = lot
        self.actorSystem = actorSystem
    }

    distributed func draw() { winner = lot }
    distributed func step() { steps += 1 }
    distributed func tag() { loose = LooseTags(Set(0..<30)) }
    @Query distributed func result() -> Int { winner }
}

extension Raffle.Handle {
    /// Makes updates, and so audits, until a condition holds.
    fileprivate func step(until condition: () async throws -> Bool) async throws {
        while try await !condition() {
            // A call fails if its replica is stopped meanwhile.
            try? await step()
            try await Task.sleep(for: .milliseconds(2))
        }
    }

    fileprivate func waitForDispute() async throws {
        try await step { await code { _ = try await result() } == .replicasDiffer }
    }

    /// Waits until this member has a replica with a winner.
    fileprivate func wait(for winner: Int) async throws {
        try await step {
            guard (try? await result()) == winner else { return false }
            return try await group.status().placement.replicas.count == 3
        }
    }
}

@Suite("Replicas that differ", .timeLimit(.minutes(2)))
struct RepairTests {
    private func host(
        _ lots: [Int], on nodes: [Node], _ durability: GroupOptions.Durability = .everyMember,
        placement: ReplicaPlacement = .everyone,
        configure: (inout GroupOptions) -> Void = { _ in }
    ) async throws -> [Raffle.Handle] {
        var options = GroupOptions(durability: durability)
        options.auditInterval = 1
        configure(&options)
        var handles: [Raffle.Handle] = []
        for (node, lot) in zip(nodes, lots) {
            handles.append(
                try await node.host("raffle", placement: placement, options: options) {
                    Raffle(lot: lot, actorSystem: $0)
                })
        }
        return handles
    }

    private func connect(to node: Node) async throws -> Client {
        var configuration = ClientConfiguration(cluster: node.configuration.cluster)
        configuration.key = node.configuration.key
        return try await Client.connect(configuration)
    }

    @Test(
        "A replica in the minority keeps its state as evidence, and is refilled",
        arguments: [GroupOptions.Durability.inMemory, .everyMember], ["inline", "thread", "three", "custom", "silent"])
    func minority(durability: GroupOptions.Durability, variant: String) async throws {
        try await DurableCluster.with { cluster in
            let nodes = try await cluster.start("abc")
            let placements: [String: ReplicaPlacement] = [
                "three": .replicas(3), "custom": .custom("all") { $0.members },
            ]
            let placement = placements[variant] ?? .everyone
            let right = try await host([1, 1], on: nodes, durability, placement: placement)
            let wrong = try await host([2], on: [nodes[2]], durability, placement: placement) {
                $0.execution = variant == "thread" ? .dedicatedThread : .inline
                $0.sends = variant != "silent"
            }
            try await right[0].draw()
            try await right[0].step { cluster.lines.lines.contains { $0.contains("is saved as evidence") } }
            try await right[0].step { try await wrong[0].group.status().divergence?.isRepaired == true }
            for raffle in right + wrong { #expect(try await raffle.result() == 1) }
            let evidence = try Data(contentsOf: URL(filePath: EvidenceFile(of: "raffle", nodes[2].configuration).path))
            #expect(try SavedState(Array(evidence)).read("winner", as: Int.self) == 2)
        }
    }

    @Test(
        "A replica that differs again waits for its refill, and a restart does not bring its snapshot back",
        arguments: ["c", "abc"])
    func backoffAndRestart(restarted: String) async throws {
        try await DurableCluster.with { cluster in
            let nodes = try await cluster.start("abc")
            let raffles = try await host([1, 1, 2], on: nodes) {
                $0.repairPause = .seconds(1000)
                $0.auditInterval = 4
            }
            try await raffles[0].draw()
            try await raffles[0].step { try await raffles[0].group.status().divergence?.isRepaired == true }
            // No audit may come between the wrong update and its snapshot.
            try await raffles[0].step { try await raffles[0].group.status().updates % 4 == 0 }
            try await raffles[0].draw()
            #expect(try await raffles[2].result() == 2)
            _ = try await raffles[2].group.takeSnapshot()
            try await raffles[0].step { try await raffles[2].group.status().placement.spares == ["c"] }
            try await raffles[2].step()
            #expect(try await raffles[2].result() == 1)
            let client = try await connect(to: nodes[2])
            #expect(try await client.group(Raffle.self, "raffle").result() == 1)
            await client.close()
            #expect(try await raffles[0].group.status().placement.spares == ["c"])
            for raffle in raffles.prefix(2) { _ = try await raffle.group.takeSnapshot() }

            await cluster.crash(restarted)
            let again = try await host([7, 8, 9], on: cluster.start(restarted) { $0.expecting = 3 }) {
                $0.auditInterval = 0
            }
            for raffle in again { #expect(try await raffle.result() == 1) }
        }
    }

    @Test(
        "Without a majority, all calls fail until an operator chooses a replica",
        arguments: [GroupOptions.Durability.inMemory, .everyMember])
    func noMajority(durability: GroupOptions.Durability) async throws {
        try await DurableCluster.with { cluster in
            let nodes = try await cluster.start("abc")
            let raffles = try await host([1, 2, 3], on: nodes, durability)
            let client = try await connect(to: nodes[0])
            let remote = try await client.group(Raffle.self, "raffle")
            #expect(await code { try await nodes[0].keepReplica(of: "raffle", on: "b") } == .invalidConfiguration)
            try await raffles[0].draw()
            for raffle in raffles { try await raffle.waitForDispute() }
            for raffle in raffles + [remote] {
                let error = try await #require(throws: LockstepError.self) { try await raffle.step() }
                #expect(error.code == .replicasDiffer)
                #expect(error.message.contains("\"winner\"") && error.message.contains("lockstep group keep raffle"))
                #expect(await code { _ = try await raffle.reading(.local).result() } == .replicasDiffer)
            }
            #expect(await code { try await nodes[0].keepReplica(of: "raffle", on: "x") } == .invalidConfiguration)
            try await nodes[0].keepReplica(of: "raffle", on: "b")
            for raffle in raffles { try await raffle.wait(for: 2) }
            try await remote.step()
            #expect(try await remote.result() == 2)
            await client.close()
        }
    }

    @Test(
        "A durable group without a majority refuses calls after a restart too, unless a member only reports differences"
    )
    func disputeOutlivesARestart() async throws {
        try await DurableCluster.with { cluster in
            let first = try await host([1, 2, 3], on: cluster.start("abc"))
            try await first[0].draw()
            for raffle in first { try await raffle.waitForDispute() }
            for name in ["a", "b", "c"] {
                try await first[0].step {
                    try cluster.history(of: "raffle", at: name).snapshots.last?.position.index != 0
                }
            }
            await cluster.crash()
            let reporting = try await host([0, 0, 0], on: cluster.start("abc")) { $0.onDivergence = .report }
            for (raffle, lot) in zip(reporting, 1...) { #expect(try await raffle.result() == lot) }
            await cluster.crash()
            let nodes = try await cluster.start("abc")
            let raffles = try await host([0, 0, 0], on: nodes) { $0.auditInterval = 0 }
            for raffle in raffles { #expect(await code { _ = try await raffle.result() } == .replicasDiffer) }
            try await raffles[0].step { try await raffles[0].group.status().placement.replicas.count == 3 }
            try await nodes[0].keepReplica(of: "raffle", on: "c")
            for raffle in raffles { try await raffle.wait(for: 3) }
        }
    }

    @Test("Replicas that an upgrade has left different become equal without an operator", arguments: [false, true])
    func upgrade(restartsBeforeAudit: Bool) async throws {
        try await DurableCluster.with { cluster in
            try await host([1, 1, 1], on: cluster.start("abc")) { $0.build = 1 }[0].draw()
            await cluster.crash()
            for name in "abc" { try LogStore.allowAnyRelease(on: LocalDisk(cluster.directory(of: "\(name)"))) }
            if restartsBeforeAudit {
                let unaudited = try await host([4, 5, 6], on: cluster.start("abc")) {
                    $0.build = 2
                    $0.auditInterval = 0
                }
                for raffle in unaudited { try await raffle.step() }
                await cluster.crash()
            }
            let raffles = try await host([4, 5, 6], on: cluster.start("abc")) { $0.build = 2 }
            try await raffles[0].step {
                var winners: Set<Int?> = []
                for raffle in raffles { winners.insert(try? await raffle.result()) }
                return winners.count == 1 && winners != [nil]
            }
        }
    }

    @Test("A property whose equal values have different encodings stops no replica")
    func looseEncoding() async throws {
        try await DurableCluster.with { cluster in
            let raffles = try await host([1, 1, 1], on: cluster.start("abc"), .inMemory)
            try await raffles[0].tag()
            try await raffles[0].step { cluster.lines.lines.count { $0.contains("have different encodings") } >= 3 }
            for call in 0..<100 { try await raffles[call % 3].step() }
            #expect(!cluster.lines.lines.contains { $0.contains("has stopped serving") })
        }
    }

    @Test("A set of only two elements that is encoded in its own order proves no difference")
    func smallLooseEncoding() {
        for number in 0..<100 {
            var writer = StateWriter()
            writer.write(LooseTags([number, -1]), named: "loose")
            writer.write(Set([number, -1]), named: "sorted")
            let hashes = writer.finish().fields.map(CanonicalHash { true }.hash(of:))
            #expect(hashes[0] == nil && hashes[1] != nil)
        }
    }

    @Test("Hosting warns of a nested set, and not of a set that the macro sees")
    func warning() async throws {
        try await DurableCluster.with { cluster in
            _ = try await host([1], on: cluster.start("a"), .inMemory)
            try await cluster.lines.wait(for: "the macro cannot check", "Set<String> in", "nested")
            #expect(!cluster.lines.lines.contains { $0.contains("Set<Int>") })
        }
    }

    /// Each replica is a digit for its hash, `-` without a ballot, `?` without a hash, `b` in another build, `v` at another version.
    @Test(
        "Only ballots of one version and one build count, and a missing ballot is no vote",
        arguments: [
            ("111", "serve"), ("112", "refill [2]"), ("123", "stop"), ("12", "stop"), ("1122", "stop"),
            ("12-", "serve"),
            ("11b", "serve"), ("12b", "serve"), ("11v", "serve"), ("12v", "serve"), ("12?", "serve"), ("1b", "serve"),
            ("112--", "serve"), ("1112-", "refill [3]"), ("1234-", "stop"), ("21113", "refill [0, 4]"),
        ])
    func tally(replicas: String, expected: String) {
        var poll = AuditPoll(number: 1, properties: ["p"], followsUpgrade: false)
        var builds: [UInt64: UInt64] = [:]
        var members: [ClusterView.Member] = []
        for (rank, replica) in replicas.enumerated() {
            let node = UInt64(rank)
            members.append(
                ClusterView.Member(
                    name: "\(rank)", rank: rank, incarnation: node, processID: 1, regionSize: 1, peer: Peer(rank)))
            builds[node] = replica == "b" ? 2 : 1
            guard replica != "-" else { continue }
            let hashes = replica == "?" ? [:] : ["p": UInt64(replica.wholeNumberValue ?? 9)]
            poll.ballots[node] = AuditPoll.Ballot(version: replica == "v" ? 2 : 1, hashes: hashes)
        }
        let finding = poll.finding(among: builds, in: ClusterView(number: 1, members: members, rank: 0))
        let refill = finding?.minority.map { "refill \($0.sorted())" }
        let outcome = refill ?? (finding == nil ? "serve" : "stop")
        #expect(outcome == expected)
    }

    @Test("The pause before a refill doubles up to a limit, and ends after a quiet hour")
    func pauses() {
        var backoff = RepairBackoff(firstPause: .seconds(1))
        let pauses = (0..<12).map { _ in backoff.nextPause(at: backoff.end).components.seconds }
        #expect(pauses == [0, 1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 512])
        let later = backoff.nextPause(at: backoff.end + Duration.seconds(3601).nanoseconds)
        #expect(later == .zero)
    }
}
