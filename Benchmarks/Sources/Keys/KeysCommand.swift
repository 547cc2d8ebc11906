import Glibc
import LockstepShards

/// Measures calls by key, references, clients, idle actors, pages, rollbacks, effects, watches and workflows, with all nodes in this process.
@main
enum KeysCommand {
    private static let usage = """
        usage: Keys calls | actors | references | client [CALLS]
               Keys memory-of-actors | memory-of-map [CARTS]
               Keys pages [ACTORS]
               Keys rollback [ENTRIES]
               Keys effects | watches
               Keys workflows FOLDER
        """

    static func main() async throws {
        let arguments = CommandLine.arguments.dropFirst()
        if arguments.count == 2, arguments.first == "workflows" {
            for concurrency in [GroupOptions().effectConcurrency, 256] {
                try await withNodes(3, in: arguments.last) {
                    try await measureWorkflows(concurrency: concurrency, on: $0)
                }
            }
            return
        }
        let count = arguments.dropFirst().first.map { Int($0) ?? 0 }
        if let count, count < 1000 { fail("The number must be at least 1000.\n\(usage)") }
        switch arguments.first {
        case "calls": try await withNodes(3) { try await measureCalls(count ?? 2_000_000, on: $0) }
        case "actors": try await withNodes(3) { try await measureActors(count ?? 2_000_000, on: $0) }
        case "references": try await withNodes(3) { try await measureReferences(count ?? 100_000, on: $0) }
        case "client": try await withNodes(3) { try await measureClient(count ?? 20_000, on: $0) }
        case "memory-of-actors": try await withNodes(1) { try await measureIdleActors(count ?? 5_000_000, on: $0) }
        case "memory-of-map": try await withNodes(1) { try await measureMapEntries(count ?? 5_000_000, on: $0) }
        case "pages": try await withNodes(3) { try await measurePages(actors: count ?? 1_000_000, on: $0) }
        case "rollback": try await withNodes(1) { try await measureRollback(entries: count ?? 1_000_000, on: $0) }
        case "effects": try await withNodes(3) { try await measureEffects(on: $0) }
        case "watches": try await withNodes(3) { try await measureWatches(on: $0) }
        default: fail(usage)
        }
    }

    private static func fail(_ message: String) -> Never {
        print(message)
        exit(2)
    }

    @concurrent
    private static func withNodes(
        _ count: Int, in folder: String? = nil, _ body: @Sendable ([Node]) async throws -> Void
    ) async throws {
        let cluster = "keys-\(UInt64.random(in: 0 ... .max))"
        let key = ClusterKey.secret((0..<32).map { _ in .random(in: 0 ... .max) })
        let joins = (0..<count).map { index in
            Task {
                var configuration = NodeConfiguration(cluster: cluster, name: "node-\(index)", expecting: count)
                configuration.key = key
                configuration.dataDirectory = folder.map { "\($0)/\(cluster)-\(index)" }
                // The nodes share the cores, and a starved node must not count as failed.
                configuration.failureTimeout = .seconds(10)
                return try await Node.join(configuration)
            }
        }
        var nodes: [Node] = []
        for join in joins { nodes.append(try await join.value) }
        try await body(nodes)
        for node in nodes { await node.leave() }
    }
}

extension [Node] {
    /// Hosts an actor on each node, and returns the handle of the first node.
    func host<Handle>(_ host: (Node) async throws -> Handle) async throws -> Handle {
        for node in dropFirst() { _ = try await host(node) }
        return try await host(self[0])
    }
}
