import Lockstep
import Logging

/// Runs a test on a cluster of nodes in this process, and leaves it afterwards, also when the test throws.
///
/// The nodes share memory, so the cluster starts within milliseconds. For data directories, restarts, partitions and a clock
/// that the test advances, use ``withTestCluster(of:durable:logger:configure:isolation:_:)``.
///
/// ```swift
/// try await withCluster(of: 3) { nodes in
///     let handles = try await hostEverywhere("inventory", on: nodes) { Inventory(actorSystem: $0) }
///     _ = try await handles[0].receive(5, of: "bolt")
///     #expect(try await handles[1].quantity(of: "bolt") == 5)
/// }
/// ```
///
/// - Parameters:
///   - count: The number of nodes; their names are `a`, `b` and so on, which is their rank order too.
///   - logger: Receives the nodes' log messages.
///   - configure: Changes a node's configuration before it joins.
///   - isolation: The actor on which `body` runs, by default that of the caller.
///   - body: The test; the nodes come in rank order.
public func withCluster<Result>(
    of count: Int,
    logger: Logger = Logger(label: "lockstep", factory: { _ in SwiftLogNoOpLogHandler() }),
    configure: @Sendable (inout NodeConfiguration) -> Void = { _ in },
    isolation: isolated (any Actor)? = #isolation,
    _ body: ([Node]) async throws -> Result
) async throws -> Result {
    var configurations = try NodeConfiguration.ofTestCluster(count: count)
    for place in configurations.indices { configure(&configurations[place]) }
    let nodes = try await join(configurations, logger)
    return try await run({ try await body(nodes) }, finally: { for node in nodes { await node.leave() } })
}

/// Runs `body`, and then `end`, also when `body` throws.
func run<Result>(
    isolation: isolated (any Actor)? = #isolation, _ body: () async throws -> Result, finally end: () async -> Void
) async throws -> Result {
    do {
        let result = try await body()
        await end()
        return result
    } catch {
        await end()
        throw error
    }
}

/// Joins all nodes or none: if one cannot join, the others leave.
func join(_ configurations: [NodeConfiguration], _ logger: Logger) async throws -> [Node] {
    let outcomes: [Result<Node, any Error>] = try await concurrentMap(configurations) { configuration in
        do {
            return .success(try await Node.join(configuration, logger: logger))
        } catch {
            return .failure(error)
        }
    }
    do {
        return try outcomes.map { try $0.get() }
    } catch {
        for case .success(let node) in outcomes { await node.leave() }
        throw error
    }
}

/// Hosts a group on all the nodes of a cluster, and returns their handles in the order of the nodes.
///
/// - Parameters:
///   - perform: Performs the external effects that updates request. By default they count as done at once.
public func hostEverywhere<Replica: ReplicatedActor>(
    _ group: GroupID, on nodes: [Node], options: GroupOptions = GroupOptions(),
    performing perform: @escaping @Sendable (Replica.Effect, EffectID) async throws -> Void = { _, _ in },
    _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
) async throws -> [Replica.Handle] {
    try await concurrentMap(nodes) { try await $0.host(group, options: options, performing: perform, make) }
}

/// Transforms the values concurrently, and returns the results in the order of the values.
func concurrentMap<Value: Sendable, Result: Sendable>(
    _ values: [Value], _ transform: @escaping @Sendable (Value) async throws -> Result
) async throws -> [Result] {
    try await withThrowingTaskGroup(of: (Int, Result).self) { group in
        for (place, value) in values.enumerated() {
            group.addTask { (place, try await transform(value)) }
        }
        var results: [Int: Result] = [:]
        for try await (place, result) in group { results[place] = result }
        return results.sorted { $0.key < $1.key }.map(\.value)
    }
}
