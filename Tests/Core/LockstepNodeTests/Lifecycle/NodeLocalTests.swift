import Lockstep
import LockstepCoreTesting
import Testing

@Suite("Node-local values", .timeLimit(.minutes(2)))
struct NodeLocalTests {
    private struct Failure: Error {}

    private actor Made {
        private(set) var count = 0

        func next() -> Int {
            count += 1
            return count
        }
    }

    @Test("A node-local value is created once for concurrent callers")
    func isMadeOnce() async throws {
        try await withCluster(of: 1) { nodes in
            let node = nodes[0]
            let made = Made()
            let values = try await withThrowingTaskGroup(of: Int.self) { group in
                for _ in 0..<8 { group.addTask { try await node.nodeLocal { _ in await made.next() } } }
                return try await group.reduce(into: Set<Int>()) { $0.insert($1) }
            }
            #expect(values == [1])
            let name = try await node.nodeLocal { $0.configuration.name }
            #expect(name == "a")
        }
    }

    @Test("A node-local value whose creation failed is created on the next request")
    func isTriedAgain() async throws {
        try await withCluster(of: 1) { nodes in
            await #expect(throws: Failure.self) { () -> Int in try await nodes[0].nodeLocal { _ in throw Failure() } }
            let value = try await nodes[0].nodeLocal { _ in 5 }
            #expect(value == 5)
        }
    }
}
