import Distributed
import Glibc
import Lockstep
import LockstepLog
import LockstepProcesses
@_spi(Services) import LockstepShards
import LockstepTesting
import Logging
import Testing

@testable import LockstepMirror

@Replicated
distributed actor Journal {
    private var count = 0
    private var last: [UInt8] = []

    @discardableResult
    distributed func add(_ bytes: [UInt8]) -> Int {
        count += 1
        last = bytes
        return count
    }

    @Query distributed func length() -> Int { count }
}

@Replicated
distributed actor Accounts {
    private var balances = KeyedMap<Int, Int>()

    @Keyed(by: "payer", "payee")
    distributed func transfer(_ amount: Int, from payer: Int, to payee: Int) {
        balances[payer, default: 0] -= amount
        balances[payee, default: 0] += amount
    }

    @Keyed(by: "accounts") @Query
    distributed func balances(of accounts: [Int]) -> [Int] { accounts.map { balances[$0, default: 0] } }
}

/// Clusters of one name, with their mirrors and their witness, in one temporary folder.
final class Regions {
    private static let logger = Logger(label: "test", factory: { _ in SwiftLogNoOpLogHandler() })

    var policy = Mirroring.Policy.noFence
    var options = GroupOptions(durability: .everyMember)
    private(set) var nodes: [Node] = []
    private(set) var running: Task<Void, any Error>?
    private let folder: TemporaryFolder
    private var client = ClientConfiguration(cluster: "regions-\(randomNumber())")
    private var witness: Task<Void, any Error>?

    private init() throws {
        folder = try TemporaryFolder()
        client.key = .secret(Array(repeating: 7, count: 32))
        client.security = .plaintext
    }

    static func with(_ body: (Regions) async throws -> Void) async throws {
        let regions = try Regions()
        var failure: (any Error)?
        do { try await body(regions) } catch { failure = error }
        await regions.stopNodes()
        await regions.stopMirror()
        await regions.stopWitness()
        if let failure { throw failure }
    }

    func path(_ name: String) -> String { "\(folder.path)/\(name)" }

    /// Starts the nodes `a`, `b` and so on, with these directories.
    func start(_ directories: String..., cluster: String? = nil) async throws {
        let configurations = zip(["a", "b", "c"], directories).map { name, directory in
            var configuration = NodeConfiguration(
                cluster: cluster ?? client.cluster, name: name, expecting: directories.count,
                dataDirectory: path(directory))
            configuration.key = client.key
            configuration.fabric = .auto(.plaintext)
            configuration.mirror = Mirroring(policy)
            configuration.failureTimeout = .seconds(2)
            return configuration
        }
        let joins = configurations.map { configuration in Task { try await Node.join(configuration) } }
        for join in joins { nodes.append(try await join.value) }
    }

    func stopNodes() async {
        let leaving = exchange(&nodes, with: []).map { node in Task { await node.leave() } }
        for task in leaving { await task.value }
    }

    func hostJournal(_ name: GroupID = "journal") async throws -> Journal.Handle {
        try await hostEverywhere(name, on: nodes, options: options) { Journal(actorSystem: $0) }[0]
    }

    /// Hosts shards that have one replica each, so that the mirror needs all members.
    func hostAccounts() async throws -> Accounts.Sharded {
        let tasks = nodes.map { [options] node in
            Task {
                try await node.host("accounts", shards: 6, placement: .replicas(1), options: options) {
                    Accounts(actorSystem: $0)
                }
            }
        }
        for task in tasks { _ = try await task.value }
        return try await tasks[0].value
    }

    func mirror(_ directory: String = "mirror") -> Mirror { Mirror(in: path(directory), client, logger: Self.logger) }

    func startMirror(_ directory: String = "mirror", replacing former: UInt64? = nil) {
        running = Task { [mirror = mirror(directory)] in try await mirror.run(replacing: former) { _ in } }
    }

    func stopMirror() async {
        running?.cancel()
        _ = await running.take()?.result
    }

    @discardableResult
    func promote(_ directory: String = "mirror", acceptingLoss: Bool) async throws -> LogOwner {
        try await mirror(directory).promote(acceptsLoss: acceptingLoss) { _ in }
    }

    func startWitness() async throws {
        let witness = try await Witness(in: path("witness"), at: "127.0.0.1:0", client, logger: Self.logger)
        policy = .witness(witness.address)
        self.witness = Task { try await witness.run() }
    }

    func stopWitness() async {
        witness?.cancel()
        _ = await witness.take()?.result
    }

    func manifest(_ directory: String = "mirror") throws -> Manifest {
        try LogStore.open(LocalDisk(path(directory)), .read).manifest
    }

    /// Returns when the first node reports that the mirror has all updates that were answered before the call.
    func awaitMirror() async throws {
        try await Task.sleep(for: .milliseconds(50))
        let start = ContinuousClock.now
        try await eventually {
            let elapsed = start.duration(to: .now) / .seconds(1)
            return try await nodes[0].status.mirror.map { $0.isConnected && $0.lagSeconds < elapsed } == true
        }
    }
}

func eventually(_ condition: () async throws -> Bool) async throws {
    while try await !condition() { try await Task.sleep(for: .milliseconds(10)) }
}

/// Returns the message of the error that a closure throws; an empty text if it throws none.
func refusal(of body: () async throws -> Void) async -> String {
    do { try await body() } catch { return "\(error)" }
    return ""
}
