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
        /// The releases that each node hosts, by the node's name and in the order of their first hosting.
        var hostings: [String: [TestHosting]] = [:]
        /// The libraries that each node had started when it ended, such as coordination.
        var libraries: [String: [Node.LocalStarter]] = [:]
        var folder: TemporaryFolder?

        mutating func noteEnd(of name: String) {
            // A node that has refused a release has not come as far as its libraries.
            guard let starters = running.removeValue(forKey: name)?.localStarters, !starters.isEmpty else { return }
            libraries[name] = starters
        }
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
        let host = randomLoopbackHost()
        var configurations = try NodeConfiguration.ofTestCluster(count: count)
        let addresses = configurations.indices.map { NodeAddress(host, port: 7400 + $0) }
        for (place, address) in addresses.enumerated() {
            var configuration = configurations[place]
            configuration.fabric = .tcp(.plaintext)
            configuration.listen = address
            configuration.seeds = addresses
            configuration.dataDirectory = folder.map { "\($0.path)/\(configuration.name)" }
            configuration.testHooks = TestHooks(
                clockAdvance: { [clock] in clock.advance.load(ordering: .relaxed) },
                connectionFilter: network.filter(for: address))
            configure(&configuration)
            configurations[place] = configuration
        }
        self.configurations = configurations
        self.logger = logger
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

    private var running: [Node] {
        state.withLock { state in names.compactMap { state.running[$0] } }.filter { !$0.hasEnded }
    }

    /// The running nodes on the side of the network that has a majority of all nodes; none if neither side has.
    package var majority: [Node] {
        let sides = Dictionary(grouping: running) { $0.configuration.listen.map(network.isolated.contains) }
        return sides.values.first { 2 * $0.count > configurations.count } ?? []
    }

    private var isDurable: Bool { configurations[0].dataDirectory != nil }

    /// The names of the nodes that host groups, which are all but the witnesses.
    package var hostNames: [String] { configurations.filter { $0.role != .witness }.map(\.name) }

    private func hostings(of name: String) -> [TestHosting] { state.withLock { $0.hostings[name] ?? [] } }

    /// Waits until `isDone` returns true. Returns false if it has not done so within `limit`.
    private func wait(upTo limit: Duration, until isDone: () async throws -> Bool) async throws -> Bool {
        let deadline = ContinuousClock.now + limit
        while try await !isDone() {
            guard .now < deadline else { return false }
            try await Task.sleep(for: .milliseconds(1))
        }
        return true
    }

    /// Waits until the groups of the majority have their state. A group that stays suspended is given up after `failureTimeout`.
    private func waitForGroups() async throws {
        func states() async throws -> [NodeReport.Group.State] {
            try await concurrentMap(majority) { await $0.groupStates() }.flatMap(\.self)
        }
        if try await wait(upTo: configurations[0].failureTimeout, until: { try await states().allSatisfy(\.isReady) }) {
            return
        }
        var obstacles: [String] = []
        let hasState = try await wait(upTo: configurations[0].callTimeout) {
            obstacles = try await concurrentMap(majority) { node -> String? in
                let states = await node.groupStates()
                guard states.contains(.restoring) || states.contains(.recovering) else { return nil }
                // During an upgrade, a ready node may have a durable group that waits for the other members to host it.
                return await node.report().notReady
            }.compactMap(\.self)
            return obstacles.isEmpty
        }
        guard hasState else {
            throw TestClusterError(
                "A group does not get its state back: \(obstacles). Start the nodes that had its replicas.")
        }
    }

    /// Waits as ``waitForGroups()`` does, and also for the shards that the nodes host only when the map of the shards names them.
    package func waitForGroupsAndShards() async throws {
        try await waitForGroups()
        let opened = try await concurrentMap(majority) { node in
            // The map of a suspended actor may not answer.
            guard await node.groupStates().allSatisfy(\.isReady) else { return false }
            for hosting in self.hostings(of: node.configuration.name) { try await hosting.openShards(node) }
            return true
        }
        if !opened.contains(false) { try await waitForGroups() }
    }

    private func configuration(of name: String) throws -> NodeConfiguration {
        guard let configuration = configurations.first(where: { $0.name == name }) else {
            throw TestClusterError("The cluster has no node \"\(name)\". Name one of \(names.joined(separator: ", ")).")
        }
        return configuration
    }

    // MARK: - Groups

    /// Hosts a group on all running nodes, and on each node that starts later. Returns when the group has begun.
    ///
    /// - Parameters:
    ///   - options: By default, those of a durable group in a durable cluster, and of a group in memory otherwise.
    ///   - perform: Performs the external effects that updates request. By default they count as done at once.
    /// - Throws: ``TestClusterError`` during a partition, or the error of a node.
    public func host<Replica: ReplicatedActor>(
        _ id: GroupID, placement: ReplicaPlacement = .everyone, options: GroupOptions? = nil,
        performing perform: @escaping @Sendable (Replica.Effect, EffectID) async throws -> Void = { _, _ in },
        _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
    ) async throws -> TestGroup<Replica.Handle> {
        let group = TestGroup<Replica.Handle>(.init(id: id, placement: placement, options: options ?? usualOptions))
        try await add(TestHosting(group, perform, make))
        return group
    }

    /// Runs a program's own code for hosting on all running nodes, and on each node that starts later.
    ///
    /// ```swift
    /// let travel = try await cluster.setUp("travel") { node in try await Travel(on: node) }
    /// ```
    ///
    /// - Parameters:
    ///   - name: A name for this code, which no group of the cluster's other methods has.
    ///   - host: Hosts actors or workflows on a node, and returns their handles.
    /// - Throws: ``TestClusterError`` during a partition, or the error of `host`.
    public func setUp<Handles: Sendable>(_ name: GroupID, _ host: @escaping @Sendable (Node) async throws -> Handles)
        async throws -> TestGroup<Handles>
    {
        let group = TestGroup<Handles>(.init(id: name, placement: .everyone, options: usualOptions))
        try await add(TestHosting(group, host))
        return group
    }

    package var usualOptions: GroupOptions { GroupOptions(durability: isDurable ? .everyMember : .inMemory) }

    package func add(_ hosting: TestHosting) async throws {
        guard network.isolated.isEmpty else {
            throw TestClusterError(
                "\"\(hosting.id)\" cannot be hosted during a partition. Host it before, or call `heal`.")
        }
        _ = try await concurrentMap(running.filter { $0.configuration.role != .witness }, hosting.host)
        state.withLock { state in for name in hostNames { state.hostings[name, default: []].append(hosting) } }
        try await waitForGroupsAndShards()
    }

    // MARK: - Upgrades

    /// Restarts one node after the other with another release of an actor, and returns the group of that release.
    ///
    /// Each node leaves in order, and is ready again before the next node leaves. The placement and the options stay the same. If a
    /// node refuses the release, that node goes back to the former release, and the method throws the refusal.
    ///
    /// - Parameters:
    ///   - group: The former release. Its handles call the nodes that are not upgraded yet.
    ///   - perform: Performs the external effects of the new release. By default they count as done at once.
    ///   - make: Makes a replica of the new release.
    ///   - afterEach: Runs after each restart, with the node's name and the new release. Use it to call both releases side by side.
    /// - Throws: ``TestClusterError`` if a node is down or cut off, or if a cluster in memory has fewer than three nodes; or the error
    ///   of a node.
    public nonisolated(nonsending) func upgrade<Replica: ReplicatedActor>(
        _ group: TestGroup<some ReplicatedHandle>,
        performing perform: @escaping @Sendable (Replica.Effect, EffectID) async throws -> Void = { _, _ in },
        _ make: @escaping @Sendable (LockstepSystem) throws -> Replica,
        afterEach: nonisolated(nonsending) (_ node: String, TestGroup<Replica.Handle>) async throws -> Void = { _, _ in
        }
    ) async throws -> TestGroup<Replica.Handle> {
        let upgraded = TestGroup<Replica.Handle>(group.settings.upgraded)
        for name in hostNames {
            try await upgrade(name, from: group, to: TestHosting(upgraded, perform, make))
            try await afterEach(name, upgraded)
        }
        return upgraded
    }

    /// Restarts one node after the other with other code in place of the code of ``setUp(_:_:)``, and returns the new handles.
    ///
    /// - Throws: As the upgrade of one actor.
    public func upgrade<Former, Handles: Sendable>(
        _ group: TestGroup<Former>, settingUp host: @escaping @Sendable (Node) async throws -> Handles
    ) async throws -> TestGroup<Handles> {
        let upgraded = TestGroup<Handles>(group.settings)
        for name in hostNames { try await upgrade(name, from: group, to: TestHosting(upgraded, host)) }
        return upgraded
    }

    package func upgrade<Former>(_ name: String, from group: TestGroup<Former>, to release: TestHosting) async throws {
        guard majority.count == names.count else {
            throw TestClusterError(
                "\"\(release.id)\" cannot be upgraded while a node is down or cut off. Call `start` or `heal` first.")
        }
        guard isDurable || names.count >= 3 else {
            throw TestClusterError(
                "A cluster in memory needs 3 nodes for an upgrade, and has \(names.count). Add nodes, or make it durable."
            )
        }
        let former = hostings(of: name)
        do {
            try await restart(name, with: former.map { $0.id == release.id ? release : $0 })
        } catch let refusal as LockstepError where refusal.code == .schemaMismatch {
            try await restart(name, with: former)
            throw refusal
        }
        group.note(nil, on: name)
    }

    /// Lets a node leave, starts it with some releases, and waits until all nodes are ready.
    private func restart(_ name: String, with hostings: [TestHosting]) async throws {
        let node = try self[name]
        state.withLock { state in
            state.noteEnd(of: name)
            state.hostings[name] = hostings
        }
        await node.leave()
        try await start([name])
        var obstacles: [String] = []
        let isReady = try await wait(upTo: configurations[0].callTimeout) {
            obstacles = try await concurrentMap(running) { await $0.report().notReady }.compactMap(\.self)
            return obstacles.isEmpty
        }
        guard isReady else {
            throw TestClusterError(
                "The nodes are not ready after the restart of \"\(name)\": \(obstacles). Check their log.")
        }
    }

    // MARK: - Crashes and restarts

    /// Ends some nodes at once, as a power failure would. They keep their data directories, and lose all else.
    ///
    /// The other nodes go on after `failureTimeout`, which is 2 seconds in a test cluster, if they are a majority.
    ///
    /// - Throws: ``TestClusterError`` if one of the nodes is not running.
    public func crash(_ names: [String]) async throws {
        let nodes = try names.map { try self[$0] }
        state.withLock { state in for name in names { state.noteEnd(of: name) } }
        await Node.crash(nodes)
    }

    /// Starts some nodes at once, and returns when they have joined and have the state of the cluster's groups.
    ///
    /// - Throws: ``TestClusterError`` if one of the nodes is running, or if the nodes could not join; or the error of a join.
    public func start(_ names: [String]) async throws {
        if let name = running.map(\.configuration.name).first(where: names.contains) {
            throw TestClusterError("The node \"\(name)\" is running. End it with `crash` first.")
        }
        let starting = try Set(names).map(configuration)
        let count = configurations.count
        guard 2 * (running.count + starting.count) > count else {
            throw TestClusterError(
                "Only \(running.count + starting.count) of \(count) nodes would run. Start a majority in one call.")
        }
        guard isDurable || !running.isEmpty || starting.count == count else {
            throw TestClusterError("A cluster without data directories begins with all its nodes. Call `restart`.")
        }
        let nodes = try await join(starting, logger)
        state.withLock { state in for node in nodes { state.running[node.configuration.name] = node } }
        _ = try await concurrentMap(nodes) { node in
            for hosting in self.hostings(of: node.configuration.name) { try await hosting.host(node) }
            let libraries = self.state.withLock { $0.libraries[node.configuration.name] ?? [] }
            for start in libraries { try await start(node) }
        }
        try await waitForGroupsAndShards()
    }

    /// Crashes all running nodes, ends any partition, and starts all nodes.
    ///
    /// Durable groups keep their state, and groups in memory begin anew.
    public func restart() async throws {
        try await crash(running.map(\.configuration.name))
        await network.isolate([])
        try await start(names)
    }

    fileprivate func end() async {
        // The test is over, and an error of the cleanup must not hide the test's own result.
        try? await crash(running.map(\.configuration.name))
        network.end()
        state.withLock { $0 = State() }
    }

    // MARK: - Partitions

    /// Cuts the network between some nodes and all others, in place of any earlier partition. Clients still reach all nodes.
    ///
    /// The side with a majority goes on after `failureTimeout`. Calls on the other side fail, at the latest after
    /// `callTimeout`, which is 30 seconds unless the test configures it.
    ///
    /// - Throws: ``TestClusterError`` if the cluster has no node of one of the names.
    public func partition(_ names: [String]) async throws {
        await network.isolate(Set(try names.compactMap { try configuration(of: $0).listen }))
    }

    /// Repairs the network, and returns when all running nodes are members of one view and have their state.
    ///
    /// - Throws: ``TestClusterError`` if a node is not back within its `joinTimeout`.
    public func heal() async throws {
        await network.isolate([])
        let isWhole = try await wait(upTo: configurations[0].joinTimeout) {
            let reports = try await concurrentMap(running) { await $0.report() }
            return reports.allSatisfy {
                $0.state == .member && $0.view == reports[0].view && $0.members.count == reports.count
                    && $0.silent.isEmpty
            }
        }
        guard isWhole else {
            throw TestClusterError("The nodes do not come back after the partition. Start a majority.")
        }
        try await waitForGroups()
    }

    // MARK: - Time

    /// Advances the time of all groups without waiting for it, and returns when the timers that became due have run.
    ///
    /// The clock stops at each timer on its way, so a timer that sets itself again every minute runs 60 times in an hour.
    /// At each stop, the pending effects and calls to other groups are done first. Real time goes on as well, so a short
    /// timer may run a few times more. Each stop takes some milliseconds.
    ///
    /// `context.now` and timers follow the clock. Timeouts of calls, retries of effects, the detection of failures and the
    /// sessions of clients stay on real time. A node that is cut off also gives up its locks in real time, so an advance during a
    /// partition can pass a lock on while its former holder still runs.
    ///
    /// - Throws: ``TestClusterError`` if `duration` is negative, or if a due timer does not run within `callTimeout`.
    public func advanceClock(by duration: Duration) async throws {
        guard duration >= .zero, duration <= Self.advanceMax - .nanoseconds(clock.advance.load(ordering: .relaxed))
        else {
            throw TestClusterError("The clock cannot advance by \(duration). It moves forward, by 100 years at most.")
        }
        try await waitForGroups()
        var rest = duration
        var failingEffects = 0
        while true {
            let next = try await finishDueWork(apartFrom: &failingEffects)
            guard rest > .zero else { return }
            let step = min(next ?? rest, rest)
            clock.advance.add(Int64(step.attoseconds / 1_000_000_000), ordering: .relaxed)
            rest -= step
        }
    }

    /// Waits until the majority has no due timers and no pending effects. Returns the time until the next timer.
    ///
    /// - Parameter failingEffects: The number of effects that have stayed for `failureTimeout`, and are not waited for again.
    private func finishDueWork(apartFrom failingEffects: inout Int) async throws -> Duration? {
        let effectsDeadline = ContinuousClock.now + configurations[0].failureTimeout
        var next = Duration?.none
        var quietLooks = 0
        let isQuiet = try await wait(upTo: configurations[0].callTimeout) {
            let work = try await concurrentMap(majority) { await $0.followTestClock() }
            let effects = work.map(\.effects).max() ?? 0
            failingEffects = .now < effectsDeadline ? min(failingEffects, effects) : effects
            next = work.compactMap(\.nextTimer).min()
            let isTimerDue = next.map { $0 <= .zero } == true
            // One look can miss a call that is on its way from one group to another.
            quietLooks = effects <= failingEffects && !isTimerDue ? quietLooks + 1 : 0
            return quietLooks == 2
        }
        guard isQuiet else {
            throw TestClusterError("A timer is due, and has not run within `callTimeout`. Check the nodes' log.")
        }
        return next
    }
}
