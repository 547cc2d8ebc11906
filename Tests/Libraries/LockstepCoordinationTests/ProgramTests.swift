import Glibc
import Lockstep
import LockstepCoordination
import LockstepTesting
import Testing

/// Programs as users write them, each with three processes of which some are killed, stopped or restarted.
@Suite("Programs of three processes", .timeLimit(.minutes(2)))
struct ProgramTests {
    // MARK: - A job queue

    /// Each job has a result, though one of the processes that do them is killed.
    @Test("Every job gets a result although a worker process is killed")
    func jobQueue() async throws {
        let cluster = "jobs-\(getpid())"
        try await withProcesses { processes in
            for name in ["b", "c"] { startWorker(name, in: cluster, processes) }
            let node = try await Node.join(configuration(cluster, "a"))
            let jobs = try await node.coordination().queue("jobs", of: Int.self)
            let strike = Task {
                while try await jobs.items().count < 60 { try await pause() }
                while try await jobs.items().count > 60 { try await pause() }
                try kill("b", in: node)
            }
            let results = try await withThrowingTaskGroup(of: Int.self) { group in
                for job in 0..<100 { group.addTask { try await jobs.perform(job, returning: Int.self) } }
                return try await group.reduce(into: Set()) { $0.insert($1) }
            }
            #expect(results == Set((0..<100).map { $0 * $0 }))
            try await strike.value
            try kill("c", in: node)
            await node.leave()
        }
    }

    private func startWorker(_ name: String, in cluster: String, _ processes: Processes) {
        processes.add {
            await #expect(processExitsWith: .signal(SIGKILL)) { [cluster, name] in
                let node = try await join(cluster, name)
                let jobs = try await node.coordination().queue("jobs", of: Int.self)
                while true {
                    _ = try await jobs.withNext { job in
                        try await Task.sleep(for: .milliseconds(1))
                        return job * job
                    }
                }
            }
        }
    }

    // MARK: - A configuration store

    /// Processes that come later have a store of many keys, and of one value that is large.
    @Test("A late process receives a store of 20,000 keys and a large value")
    func configurationStore() async throws {
        let cluster = "settings-\(getpid())"
        let node = try await Node.join(configuration(cluster, "a", expecting: 1))
        let settings = try await node.coordination(storeOptions).map("settings", of: [UInt8].self)
        try await withThrowingTaskGroup(of: Void.self) { group in
            for task in 0..<20 {
                group.addTask {
                    for key in 0..<1000 { _ = try await settings.set([UInt8(task)], for: "\(task)/\(key)") }
                }
            }
            try await group.waitForAll()
        }
        _ = try await settings.set([UInt8](repeating: 7, count: 50 << 20), for: "large")
        try await withProcesses { processes in
            for name in ["b", "c"] { startReader(name, in: cluster, processes) }
            for name in ["b", "c"] {
                while try await settings.get("seen by \(name)") == nil { try await pause() }
            }
        }
        await node.leave()
    }

    private func startReader(_ name: String, in cluster: String, _ processes: Processes) {
        processes.add {
            await #expect(processExitsWith: .success) { [cluster, name] in
                let node = try await join(cluster, name, expecting: 1)
                let settings = try await node.coordination(storeOptions).map("settings", of: [UInt8].self)
                #expect(try await settings.all(prefix: "1/").count == 1000)
                #expect(try await settings.get("large")?.value.count == 50 << 20)
                #expect(try await settings.all().count > 20_000)
                _ = try await settings.set([1], for: "seen by \(name)")
                await node.leave()
            }
        }
    }

    // MARK: - Active and standby

    /// One process at a time is active, and no call of a client is lost while each of them is restarted.
    @Test("An active-standby service loses no client call in a rolling restart")
    func activeAndStandby() async throws {
        let cluster = "service-\(getpid())"
        let names = ["a", "b", "c"]
        try await withProcesses { processes in
            for name in names { startService(name, in: cluster, until: .success, processes) }
            let client = try await Client.connect(ClientConfiguration(cluster: cluster))
            while client.members.count < 3 { try await pause() }
            let account = try await client.group(Account.self, "account")
            let terms = try await client.coordination().map("terms", of: String.self)
            let isOver = Shared(false)
            async let count = count(on: account, until: isOver)
            for name in names { try await restart(name, in: cluster, processes, seenBy: client) }
            isOver.withLock { $0 = true }
            let last = try await count
            #expect(try await account.balance() == last)
            // The first one was active, and at least one other after it.
            let active = Set(try await terms.all().values.map(\.value))
            #expect(active.count > 1)
            for member in client.members { #expect(Glibc.kill(member.processID, SIGKILL) == 0) }
            await client.close()
        }
    }

    /// Calls until it is told to end; returns the last result.
    private func count(on account: Account.Handle, until isOver: Shared<Bool>) async throws -> Int {
        var count = 0
        while !isOver.withLock(\.self) { count = try await account.add(1) }
        return count
    }

    /// Asks a process to end, and starts another one of the name.
    private func restart(
        _ name: String, in cluster: String, _ processes: Processes, seenBy client: Client
    ) async throws {
        let process = try #require(client.members.first { $0.name == name }).processID
        #expect(Glibc.kill(process, SIGTERM) == 0)
        while client.members.contains(where: { $0.processID == process }) { try await pause() }
        startService(name, in: cluster, until: .signal(SIGKILL), processes)
        while client.members.count < 3 { try await pause() }
    }

    private func startService(
        _ name: String, in cluster: String, until end: ExitTest.Condition, _ processes: Processes
    ) {
        processes.add {
            await #expect(processExitsWith: end) { [cluster, name] in
                let node = try await join(cluster, name)
                async let end: Void = node.run()
                _ = try await node.host("account") { Account(actorSystem: $0) }
                let coordination = try await node.coordination()
                try? await coordination.election("active").whileLeader(as: name) { term in
                    _ = try await coordination.map("terms", of: String.self).set(name, for: "\(term)")
                    try await Task.sleep(for: .seconds(100))
                }
                try await end
            }
        }
    }

    // MARK: - Callers with deadlines

    /// Each call ends while a member is stopped, and its outcome can be looked up.
    @Test("Calls end while a member is stopped, and their outcome can be checked")
    func callersWithDeadlines() async throws {
        let cluster = "callers-\(getpid())"
        try await withProcesses { processes in
            startMember("c", in: cluster, processes)
            async let a = Node.join(configuration(cluster, "a"))
            async let b = Node.join(configuration(cluster, "b"))
            let nodes = try await [a, b]
            let accounts = try await hostEverywhere("account", on: nodes) { Account(actorSystem: $0) }
            #expect(try await accounts[0].add(1) == 1)
            let stopped = try #require(nodes[0].membership.view.members.last).processID
            #expect(Glibc.kill(stopped, SIGSTOP) == 0)
            let outcomes = await withTaskGroup(of: LockstepError?.self) { group in
                for caller in 0..<200 {
                    group.addTask {
                        do {
                            _ = try await accounts[caller % 2].within(.milliseconds(50)).add(1)
                            return nil
                        } catch {
                            return error as? LockstepError
                        }
                    }
                }
                return await group.reduce(into: []) { $0.append($1) }
            }
            #expect(Glibc.kill(stopped, SIGKILL) == 0)
            while nodes[0].membership.view.members.count > 2 { try await pause() }
            // Calls that were in flight are ordered before these updates.
            for account in accounts { _ = try await account.add(0) }
            var count = outcomes.count { $0 == nil }
            for case let error? in outcomes where error.code == .outcomeUnknown {
                let call = try #require(error.callID)
                if try await accounts[0].group.outcome(of: call) == .executed { count += 1 }
            }
            #expect(try await accounts[1].balance() == count + 1)
            for node in nodes { await node.leave() }
        }
    }

    private func startMember(_ name: String, in cluster: String, _ processes: Processes) {
        processes.add {
            await #expect(processExitsWith: .signal(SIGKILL)) { [cluster, name] in
                let node = try await join(cluster, name)
                _ = try await node.host("account") { Account(actorSystem: $0) }
                try await Task.sleep(for: .seconds(100))
            }
        }
    }

    // MARK: - Processes

    /// Between two looks, so that the processes have the processors.
    private func pause() async throws { try await Task.sleep(for: .milliseconds(5)) }

    /// Runs a test, and waits for the processes that it has started.
    private func withProcesses(_ body: @Sendable (Processes) async throws -> Void) async throws {
        try await withTaskExecutorPreference(OwnThreads()) {
            let processes = Processes()
            try await body(processes)
            await processes.finish()
        }
    }

    private func kill(_ name: String, in node: Node) throws {
        let member = try #require(node.membership.view.members.first { $0.name == name })
        #expect(Glibc.kill(member.processID, SIGKILL) == 0)
    }
}

/// The processes of a test, each with a task that waits for its end.
private final class Processes: Sendable {
    private let tasks = Shared<[Task<Void, Never>]>([])

    func add(_ body: @escaping @Sendable () async -> Void) {
        let task = Task(executorPreference: OwnThreads(), operation: body)
        tasks.withLock { $0.append(task) }
    }

    func finish() async { for task in tasks.withLock(\.self) { await task.value } }
}

@Replicated
private distributed actor Account {
    private var total = 0

    distributed func add(_ amount: Int) -> Int {
        total += amount
        return total
    }

    @Query
    distributed func balance() -> Int { total }
}

private let storeOptions = {
    var options = Coordination.Options()
    // A value takes up to a quarter of it.
    options.group.ringBytes = 1 << 28
    return options
}()

/// Joins with a node that a test has started as another process, which ends by itself if the test fails.
private func join(_ cluster: String, _ name: String, expecting: Int = 3) async throws -> Node {
    Task {
        try await Task.sleep(for: .seconds(100))
        exit(EXIT_FAILURE)
    }
    return try await Node.join(configuration(cluster, name, expecting: expecting))
}

private func configuration(_ cluster: String, _ name: String, expecting: Int = 3) -> NodeConfiguration {
    var configuration = NodeConfiguration(cluster: cluster, name: name, expecting: expecting)
    configuration.failureTimeout = .seconds(1)
    configuration.regionBytes = 2 << 30
    return configuration
}
