import Lockstep
import Logging
import Synchronization

/// Runs a test on a cluster that it can crash, restart and partition, and whose clock it can advance.
///
/// The nodes run in this process, and reach each other by TCP on the loopback network. They are ended afterwards and their
/// data directories removed, also when the test throws.
///
/// ```swift
/// try await withTestCluster(of: 3, durable: true) { cluster in
///     let inventory = try await cluster.host("inventory") { Inventory(actorSystem: $0) }
///     _ = try await inventory["a"].receive(5, of: "bolt")
///     try await cluster.restart()
///     #expect(try await inventory["b"].quantity(of: "bolt") == 5)
/// }
/// ```
///
/// - Parameters:
///   - count: The number of nodes; their names are `a`, `b` and so on.
///   - durable: True if each node has a data directory, and groups are durable unless their options say otherwise.
///   - logger: Receives the nodes' log messages.
///   - configure: Changes a node's configuration before its first start. It must keep the fabric and the addresses.
///   - isolation: The actor on which `body` runs, by default that of the caller.
///   - body: The test.
public func withTestCluster<Result>(
    of count: Int, durable: Bool = false,
    logger: Logger = Logger(label: "lockstep", factory: { _ in SwiftLogNoOpLogHandler() }),
    configure: (inout NodeConfiguration) -> Void = { _ in },
    isolation: isolated (any Actor)? = #isolation,
    _ body: (TestCluster) async throws -> Result
) async throws -> Result {
    let cluster = try TestCluster(count: count, isDurable: durable, logger: logger, configure: configure)
    return try await run {
        try await cluster.start(cluster.names)
        return try await body(cluster)
    } finally: {
        await cluster.end()
    }
}

/// The nodes of one test. ``withTestCluster(of:durable:logger:configure:isolation:_:)`` makes the cluster.
///
/// Call its methods one after the other. Other tasks may call the cluster's groups meanwhile.
public final class TestCluster: Sendable {
    private struct State {
        var running: [String: Node] = [:]
        /// The closures that host the groups on a node, in the order of their first hosting.
        var hostings: [@Sendable (Node) async throws -> Void] = []
        var folder: TemporaryFolder?
    }

    private final class Clock: Sendable {
        /// The nanoseconds by which the test has advanced the clock.
        let advance = Atomic<Int64>(0)
    }

    /// The longest total advance of the clock: a hundred years, well within the range of a `Timestamp`.
    private static let advanceMax = Duration.seconds(100 * 365 * 86_400)

    private let configurations: [NodeConfiguration]
    private let logger: Logger
    private let network = TestNetwork()
    private let clock = Clock()
    private let state: Mutex<State>

    init(count: Int, isDurable: Bool, logger: Logger, configure: (inout NodeConfiguration) -> Void) throws {
        let folder = isDurable ? try TemporaryFolder() : nil
        // A loopback address of its own gives the cluster fixed ports that no other test uses.
        let host = "127" + (0..<3).map { _ in ".\(Int.random(in: 1...254))" }.joined()
        var configurations = try NodeConfiguration.ofTestCluster(count: count)
        let addresses = configurations.indices.map { NodeAddress(host, port: 7400 + $0) }
        for (place, address) in addresses.enumerated() {
            var configuration = configurations[place]
            (configuration.fabric, configuration.listen, configuration.seeds) = (.tcp(.plaintext), address, addresses)
            configuration.dataDirectory = folder.map { "\($0.path)/\(configuration.name)" }
            configuration.testHooks = TestHooks(
                clockAdvance: { [clock] in clock.advance.load(ordering: .relaxed) },
                connectionFilter: network.filter(for: address))
            configure(&configuration)
            configurations[place] = configuration
        }
        (self.configurations, self.logger) = (configurations, logger)
        state = Mutex(State(folder: folder))
    }

    /// The names of all nodes, including those that are not running.
    public var names: [String] { configurations.map(\.name) }

    /// The running node of a name.
    ///
    /// - Throws: ``TestClusterError`` if the cluster has no such node, or the node is not running.
    public subscript(name: String) -> Node {
        get throws {
            _ = try configuration(of: name)
            guard let node = state.withLock({ $0.running[name] }) else {
                throw TestClusterError("The node \"\(name)\" is not running. Start it with `start`.")
            }
            return node
        }
    }

    private var running: [Node] { state.withLock { state in names.compactMap { state.running[$0] } } }

    private func configuration(of name: String) throws -> NodeConfiguration {
        guard let configuration = configurations.first(where: { $0.name == name }) else {
            throw TestClusterError("The cluster has no node \"\(name)\". Name one of \(names.joined(separator: ", ")).")
        }
        return configuration
    }

    // MARK: - Groups

    /// Hosts a group on all running nodes, and on each node that starts later.
    ///
    /// - Parameters:
    ///   - options: By default, those of a durable group in a durable cluster, and of a group in memory otherwise.
    ///   - perform: Performs the external effects that updates request. By default they count as done at once.
    public func host<Replica: ReplicatedActor>(
        _ id: GroupID, placement: ReplicaPlacement = .everyone, options: GroupOptions? = nil,
        performing perform: @escaping @Sendable (Replica.Effect, EffectID) async throws -> Void = { _, _ in },
        _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
    ) async throws -> TestGroup<Replica> {
        let group = TestGroup<Replica>(id)
        let options = options ?? GroupOptions(durability: state.withLock(\.folder) == nil ? .inMemory : .everyMember)
        let hosting: @Sendable (Node) async throws -> Void = { node in
            guard node.configuration.role != .witness else { return }
            let handle = try await node.host(id, placement: placement, options: options, performing: perform, make)
            group.note(handle, on: node.configuration.name)
        }
        _ = try await concurrentMap(running, hosting)
        state.withLock { $0.hostings.append(hosting) }
        return group
    }

    // MARK: - Crashes and restarts

    /// Ends some nodes at once, as a power failure would. They keep their data directories, and lose all else.
    ///
    /// The other nodes go on after `failureTimeout`, which is 2 seconds in a test cluster, if they are a majority.
    ///
    /// - Throws: ``TestClusterError`` if one of the nodes is not running.
    public func crash(_ names: [String]) async throws {
        let nodes = try names.map { try self[$0] }
        state.withLock { state in for name in names { state.running[name] = nil } }
        await Node.crash(nodes)
    }

    /// Starts some nodes at once, and returns when they have joined and host the cluster's groups.
    ///
    /// - Throws: ``TestClusterError`` if one of the nodes is running, or the error of its join.
    public func start(_ names: [String]) async throws {
        if let name = running.map(\.configuration.name).first(where: names.contains) {
            throw TestClusterError("The node \"\(name)\" is running. End it with `crash` first.")
        }
        let nodes = try await join(Set(names).map(configuration), logger)
        let hostings = state.withLock { state in
            for node in nodes { state.running[node.configuration.name] = node }
            return state.hostings
        }
        _ = try await concurrentMap(nodes) { node in for hosting in hostings { try await hosting(node) } }
    }

    /// Crashes all running nodes, and starts all nodes. Durable groups keep their state, and groups in memory begin anew.
    public func restart() async throws {
        try await crash(running.map(\.configuration.name))
        try await start(names)
    }

    fileprivate func end() async {
        try? await crash(running.map(\.configuration.name))
        state.withLock { $0.folder = nil }
    }

    // MARK: - Partitions

    /// Cuts the network between some nodes and all others, in place of any earlier partition. Clients still reach all nodes.
    ///
    /// The side with a majority goes on after `failureTimeout`. Calls on the other side fail.
    ///
    /// - Throws: ``TestClusterError`` if the cluster has no node of one of the names.
    public func partition(_ names: [String]) throws {
        network.isolate(Set(try names.compactMap { try configuration(of: $0).listen }))
    }

    /// Repairs the network, and returns when all running nodes are ready members of one view.
    ///
    /// - Throws: ``TestClusterError`` if a node is not back within its `joinTimeout`.
    public func heal() async throws {
        network.isolate([])
        let (nodes, deadline) = (running, ContinuousClock.now + configurations[0].joinTimeout)
        while true {
            let reports = try await concurrentMap(nodes) { await $0.report() }
            let late = reports.first { report in
                report.state != .member || report.view != reports[0].view || report.members.count != nodes.count
                    || !report.silent.isEmpty || !report.groups.isEmpty && report.notReady != nil
            }
            guard let late else { return }
            guard .now < deadline else {
                throw TestClusterError(
                    "The node \"\(late.node)\" is not back after the partition. \(late.notReady ?? "Start a majority.")"
                )
            }
            try await Task.sleep(for: .milliseconds(50))
        }
    }

    // MARK: - Time

    /// Advances the time of all groups without waiting for it, and returns when the timers that became due have run.
    ///
    /// The clock stops at each timer on its way, so a timer that sets itself again every minute runs 60 times in an hour.
    /// `context.now` and the leases of locks follow the clock. Timeouts of calls, the detection of failures and the sessions
    /// of clients stay on real time.
    ///
    /// - Throws: ``TestClusterError`` if `duration` is negative, or if a due timer does not run within `callTimeout`.
    public func advanceClock(by duration: Duration) async throws {
        guard duration >= .zero, duration <= Self.advanceMax - .nanoseconds(clock.advance.load(ordering: .relaxed))
        else {
            throw TestClusterError("The clock cannot advance by \(duration). It moves forward, by 100 years at most.")
        }
        var rest = duration
        while rest > .zero {
            let step = min(try await runDueTimers() ?? rest, rest)
            clock.advance.add(Int64(step.attoseconds / 1_000_000_000), ordering: .relaxed)
            rest -= step
        }
        _ = try await runDueTimers()
    }

    /// Waits until no timer is due on the side of the network that has more nodes. Returns the time until the next timer.
    private func runDueTimers() async throws -> Duration? {
        let sides = Dictionary(grouping: running) { $0.configuration.listen.map(network.isolated.contains) }
        let nodes = sides.values.max { $0.count < $1.count } ?? []
        let deadline = ContinuousClock.now + configurations[0].callTimeout
        while true {
            let next = try await concurrentMap(nodes) { try await $0.followTestClock() }.compactMap(\.self).min()
            guard let next, next <= .zero else { return next }
            guard .now < deadline else {
                throw TestClusterError(
                    "A timer is due and does not run. Start a majority of the nodes, or call `heal`.")
            }
            try await Task.sleep(for: .microseconds(200))
        }
    }
}
