import Distributed
import Foundation
import LockstepLog
import Logging
import Synchronization
import Testing

@testable import Lockstep

/// Remembers the numbers that it is given, in their order.
@Replicated
distributed actor Diary {
    private var numbers: [Int] = []

    /// Returns the number of entries.
    @discardableResult
    distributed func add(_ number: Int) -> Int {
        numbers.append(number)
        return numbers.count
    }

    distributed func draw() -> UUID { context.uuid() }

    @Query
    distributed func all() -> [Int] { numbers }
}

extension Diary.Handle {
    /// Adds numbers one at a time, each in a batch of its own.
    func add(_ numbers: Range<Int>) async throws { for number in numbers { try await add(number) } }
}

/// Nodes in this process with data directories, which a test starts, crashes and starts again.
final class DurableCluster: Sendable {
    let name: String
    let lines = LogLines()
    private let running = Mutex<[String: Node]>([:])

    static let options = GroupOptions(durability: .everyMember)
    /// The options of a group that goes on with a single copy.
    static let shrinking = {
        var options = DurableCluster.options
        options.shrinksBelowMajority = true
        return options
    }()

    init(name: String = "test-\(UInt64.random(in: .min ... .max))") { self.name = name }

    /// Runs a test, and then ends the nodes and removes their directories.
    static func with(_ body: (DurableCluster) async throws -> Void) async throws {
        let cluster = DurableCluster()
        defer { try? FileManager.default.removeItem(atPath: cluster.directory(of: "")) }
        do {
            try await body(cluster)
        } catch {
            await cluster.crash()
            throw error
        }
        await cluster.crash()
    }

    func directory(of node: String) -> String {
        "\(FileManager.default.temporaryDirectory.path)/lockstep-\(name)/\(node)"
    }

    func configuration(of node: String, expecting: Int) -> NodeConfiguration {
        var configuration = NodeConfiguration(
            cluster: name, name: node, expecting: expecting, dataDirectory: directory(of: node))
        configuration.failureTimeout = .seconds(2)
        configuration.key = .secret(Array(repeating: 7, count: 32))
        return configuration
    }

    /// Starts one node for each letter. They form a cluster, or join the one that runs.
    func start(_ names: String, configure: @escaping @Sendable (inout NodeConfiguration) -> Void = { _ in })
        async throws -> [Node]
    {
        try await withThrowingDiscardingTaskGroup { tasks in
            for node in names.map(String.init) {
                tasks.addTask { [self] in
                    var configuration = configuration(of: node, expecting: names.count)
                    configure(&configuration)
                    let joined = try await Node.join(configuration, logger: lines.logger)
                    running.withLock { $0[node] = joined }
                }
            }
        }
        return running.withLock { running in names.compactMap { running["\($0)"] } }
    }

    /// Starts nodes that host the group "diary".
    func startDiary(on names: String, placement: ReplicaPlacement = .everyone, options: GroupOptions = options)
        async throws -> [Diary.Handle]
    {
        var handles: [Diary.Handle] = []
        for node in try await start(names) {
            handles.append(
                try await node.host("diary", placement: placement, options: options) { Diary(actorSystem: $0) })
        }
        return handles
    }

    /// Ends some nodes, or all, at once: none of them writes anything of the end of another.
    func crash(_ names: String? = nil) async {
        let nodes = running.withLock { running in
            (names?.map(String.init) ?? Array(running.keys)).compactMap { running.removeValue(forKey: $0) }
        }
        await Node.crash(nodes)
    }

    /// Lets some nodes, or all, leave in good order at once.
    func stop(_ names: String? = nil) async {
        let nodes = running.withLock { running in
            (names?.map(String.init) ?? Array(running.keys)).compactMap { running.removeValue(forKey: $0) }
        }
        await leave(nodes)
    }

    /// Returns the contents of a node's files.
    func files(of node: String) throws -> [URL: Data] {
        try FileManager.default.contentsOfDirectory(
            at: URL(filePath: directory(of: node)), includingPropertiesForKeys: nil
        )
        .reduce(into: [:]) { $0[$1] = try Data(contentsOf: $1) }
    }

    /// Returns the stored history of a group.
    func history(of group: String = "diary", at node: String) throws -> GroupHistory {
        try LogStore.open(LocalDisk(directory(of: node)), .read).reader(of: group).history
    }
}
