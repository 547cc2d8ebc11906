import LockstepCollections
import LockstepCoreTesting
import Testing

@testable import Lockstep
@testable import LockstepEngine

@Replicated
distributed actor Shelves {
    private var stock = ReplicatedMap((0..<1000).map { (key: "item \($0)", value: $0) })
    @Local private var isFaulty: Bool

    init(isFaulty: Bool, actorSystem: LockstepSystem) {
        self.isFaulty = isFaulty
        self.actorSystem = actorSystem
    }

    /// Gives a faulty replica another value, or no value.
    distributed func set(_ item: String, ifFaulty wrong: Int?) { stock[item] = isFaulty ? wrong : 1 }
}

@Suite("The search for a key at which replicas differ", .timeLimit(.minutes(1)))
struct KeySearchTests {
    @Test("Every member's status names the key that one replica lacks, or has with another value", arguments: [nil, 2])
    func namesTheKey(wrong: Int?) async throws {
        try await withCluster(of: 3) { nodes in
            var options = GroupOptions()
            var shelves = [Shelves.Handle]()
            options.auditInterval = 1
            options.onDivergence = .report
            for node in nodes {
                let isFaulty = node === nodes[2]
                shelves.append(
                    try await node.host("shelves", options: options) { Shelves(isFaulty: isFaulty, actorSystem: $0) })
            }
            try await shelves[0].set("item 417", ifFaulty: wrong)
            for replica in shelves {
                while try await replica.group.status().divergence?.keys.isEmpty != false {
                    try await shelves[0].set("item 0", ifFaulty: 1)
                }
                #expect(
                    try await replica.group.status().divergence?.description.contains(#""stock" at the key "item 417""#)
                        == true)
            }
        }
    }

    @Test("A sketch finds a key that differs, however many do", arguments: [1, 2, 30, 2000])
    func manyDifferences(count: Int) {
        let map = ReplicatedMap((0..<3000).map { (key: $0, value: 0) })
        var other = map
        for key in 0..<count { other[key] = 1 }
        let found = KeySketch(map).key(of: map, differingFrom: KeySketch(other)).flatMap { Int($0) }
        #expect(found.map((0..<count).contains) == true)
        #expect(KeySketch(map).key(of: map, differingFrom: KeySketch(map)) == nil)
    }
}
