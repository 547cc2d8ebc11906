import Foundation
import LockstepLog
import LockstepTesting
import Testing

@testable import Lockstep
@testable import LockstepCoordination

@Suite("Durable coordination", .timeLimit(.minutes(2)))
struct DurableCoordinationTests {
    @Test("After all members crash, values and items survive, locks are released, and tokens keep growing")
    func allCrash() async throws {
        let cluster = "test-\(UInt64.random(in: .min ... .max))"
        let root = "\(FileManager.default.temporaryDirectory.path)/lockstep-\(cluster)"
        defer { try? FileManager.default.removeItem(atPath: root) }
        let configure: @Sendable (inout NodeConfiguration) -> Void = {
            $0.dataDirectory = "\(root)/\($0.name)"
            $0.cluster = cluster
        }
        var options = Coordination.Options()
        options.group.durability = .everyMember
        options.grace = .seconds(4)

        let former = try await withCluster(of: 2, configure: configure) { nodes in
            let shared = try await coordinations(of: nodes, options)[0]
            _ = try await shared.map("rooms", of: Int.self).set(7, for: "hall")
            _ = try await shared.queue("jobs", of: Int.self).add(42)
            let hold = try await shared.lock("door").acquire()
            for node in nodes { node.membership.resources.pollers.log?.end(because: .hasLeft) }
            for node in nodes { await node.membership.leave(isAbrupt: true) }
            return hold.token
        }
        try await withCluster(of: 2, configure: configure) { nodes in
            let shared = try await coordinations(of: nodes, options)
            #expect(try await shared[1].map("rooms", of: Int.self).get("hall")?.value == 7)
            #expect(try await shared[1].queue("jobs", of: Int.self).withNext { $0 } == 42)
            #expect(try await shared[1].lock("door").withLock { $0 } > former)
            try await nothingIsLeft(shared)
        }
    }

    @Test("Tokens keep growing when one backup is restored twice")
    func restores() async throws {
        let cluster = RestartedNode()
        defer { cluster.remove() }
        func takeTokens() async throws -> [FencingToken] {
            try await cluster.run { shared in
                var tokens: [FencingToken] = []
                for _ in 0..<3 { tokens.append(try await shared.lock("door").withLock { $0 }) }
                return tokens
            }
        }
        var tokens = try await takeTokens()
        try cluster.copy("a", to: "backup")
        for _ in 0..<3 {
            tokens += try await takeTokens()
            try cluster.copy("backup", to: "a")
        }
        #expect(zip(tokens, tokens.dropFirst()).allSatisfy { $0 < $1 })
    }

    @Test("Versions, generations and the numbers of items grow across a restore, and a stale version replaces nothing")
    func numbersAfterARestore() async throws {
        let cluster = RestartedNode()
        defer { cluster.remove() }
        func takeNumbers(_ shared: Coordination) async throws -> [UInt64] {
            [
                try await shared.register("plan", of: Int.self).set(1),
                try await shared.barrier("step", parties: 1).wait(),
                try await shared.queue("jobs", of: Int.self).add(1),
            ]
        }
        _ = try await cluster.run(takeNumbers)
        try cluster.copy("a", to: "backup")
        let before = try await cluster.run(takeNumbers)
        try cluster.copy("backup", to: "a")
        try await cluster.run { shared in
            let after = try await takeNumbers(shared)
            #expect(zip(before, after).allSatisfy { $0 < $1 })
            #expect(try await shared.register("plan", of: Int.self).set(2, replacing: before[0]) == nil)
            #expect(try await shared.queue("jobs", of: Int.self).remove(before[2]) == false)
        }
    }

    /// The election publishes to all clients. The waiting client misses that, and in one case its grant too.
    @Test("A client that misses changes during a restart keeps its place, or gets its lock", arguments: [false, true])
    func waiterMissesChanges(isGranted: Bool) async throws {
        let cluster = RestartedNode()
        defer { cluster.remove() }
        let (client, holder, waiting) = try await cluster.run { shared in
            let client = try await Client.connect(ClientConfiguration(cluster: cluster.name))
            let coordination = try await client.coordination()
            let hold = try await coordination.lock("door").acquire()
            let waiting = Task { try await coordination.lock("door").acquire() }
            try await waiters(at: "lock/door", shared, are: 1)
            return (client, hold, waiting)
        }
        // The client does not reach a node that shares no memory.
        try await cluster.run(fabric: .tcp(.plaintext)) { shared in
            try await shared.election("chair").whileLeader(as: "a") { _ in }
            if isGranted { try await shared.coordinator.leave("lock/door", ticket: holder.grant.ticket) }
        }
        try await cluster.run { shared in
            await holder.release()
            let next = try await waiting.value
            #expect(next.token > holder.token)
            await client.close()
        }
    }
}

/// A cluster of one node with durable coordination, which a test starts several times.
private struct RestartedNode {
    let name = "test-\(UInt64.random(in: .min ... .max))"
    private var root: String { "\(FileManager.default.temporaryDirectory.path)/lockstep-\(name)" }

    func run<Value: Sendable>(
        fabric: FabricChoice = .sharedMemory, _ body: (Coordination) async throws -> Value
    ) async throws -> Value {
        var configuration = NodeConfiguration(cluster: name, name: "a", expecting: 1, dataDirectory: "\(root)/a")
        if fabric != .sharedMemory {
            let address = NodeAddress(randomLoopbackHost(), port: 7400)
            configuration.fabric = fabric
            configuration.seeds = [address]
            configuration.listen = address
        }
        var options = Coordination.Options()
        options.group.durability = .everyMember
        let node = try await Node.join(configuration)
        do {
            let value = try await body(try await node.coordination(options))
            await node.leave()
            return value
        } catch {
            await node.leave()
            throw error
        }
    }

    /// Replaces a directory by a copy of another, as `lockstep restore` makes it.
    func copy(_ source: String, to target: String) throws {
        try? FileManager.default.removeItem(atPath: "\(root)/\(target)")
        let store = try LogStore.open(LocalDisk("\(root)/\(source)"), .read)
        let manifest = Manifest(owner: store.manifest.owner, identity: randomNumber())
        try DirectoryCopy(on: LocalDisk("\(root)/\(target)")).fill(from: store, as: manifest, coding: .wire) {
            $1.stored.vote.sets = []
        }
    }

    func remove() { try? FileManager.default.removeItem(atPath: root) }
}
