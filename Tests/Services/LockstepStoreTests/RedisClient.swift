import Dispatch
import Glibc
import Lockstep
import LockstepRedis
@_spi(Services) import LockstepShards
import LockstepTesting
import Testing

@testable import LockstepStore

/// A client that returns each reply as text: `OK`, `5`, `nil`, `[a, b]`, or `-ERR …`. It never sends a command twice.
actor RedisClient {
    struct Closed: Error {}

    private let queue = DispatchQueue(label: "redis-client")
    private let file: Int32
    private var input: ArraySlice<UInt8> = []

    init(_ server: RedisServer) throws {
        let file = socket(AF_INET, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = UInt16(server.address.port).bigEndian
        address.sin_addr.s_addr = inet_addr("127.0.0.1")
        var limit = timeval(tv_sec: 90, tv_usec: 0)
        setsockopt(file, SOL_SOCKET, SO_RCVTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
        let result = withUnsafeBytes(of: address) {
            connect(file, $0.assumingMemoryBound(to: sockaddr.self).baseAddress, socklen_t($0.count))
        }
        self.file = file
        guard result == 0 else { throw Closed() }
    }

    deinit { close(file) }

    func disconnect() { shutdown(file, Int32(SHUT_RDWR)) }

    static func bytes(of words: [String]) -> [UInt8] {
        Array(words.reduce("*\(words.count)\r\n") { $0 + "$\($1.utf8.count)\r\n\($1)\r\n" }.utf8)
    }

    func send(bytes: [UInt8]) async {
        await withCheckedContinuation { [file] done in
            queue.async {
                _ = Glibc.send(file, bytes, bytes.count, Int32(MSG_NOSIGNAL))
                done.resume()
            }
        }
    }

    /// Sends commands whose words are separated by spaces.
    func send(_ commands: String...) async {
        await send(bytes: commands.flatMap { Self.bytes(of: $0.split(separator: " ").map(String.init)) })
    }

    /// Sends commands as one pipeline, and returns the last reply.
    @discardableResult
    func callAsFunction(_ commands: String...) async throws -> String {
        try await replies(to: commands.map { $0.split(separator: " ").map(String.init) }).last ?? ""
    }

    func replies(to commands: [[String]]) async throws -> [String] {
        await send(bytes: commands.flatMap(Self.bytes))
        var replies: [String] = []
        for _ in commands { replies.append(try await reply()) }
        return replies
    }

    func eval(_ script: String, keys: [String] = []) async throws -> String {
        try await replies(to: [["EVAL", script, "\(keys.count)"] + keys])[0]
    }

    func reply() async throws -> String {
        while !input.contains(10) { try await receive() }
        let line = input.prefix { $0 != 13 }
        input = input.dropFirst(line.count + 2)
        let type = Unicode.Scalar(line.first ?? 0)
        let text = String(decoding: line.dropFirst(), as: UTF8.self)
        switch (type, Int(text) ?? 0) {
        case ("-", _): return "-" + text
        case ("_", _), ("$", -1), ("*", -1): return "nil"
        case ("$", let count), ("=", let count):
            while input.count < count + 2 { try await receive() }
            defer { input = input.dropFirst(count + 2) }
            return String(decoding: input.prefix(count), as: UTF8.self)
        case ("*", let count), ("~", let count), (">", let count), ("%", let count):
            var elements: [String] = []
            for _ in 0..<(type == "%" ? 2 * count : count) { elements.append(try await reply()) }
            return "[\(elements.joined(separator: ", "))]"
        default: return text
        }
    }

    private func receive() async throws {
        let bytes: [UInt8] = await withCheckedContinuation { [file] done in
            queue.async {
                var buffer = [UInt8](repeating: 0, count: 1 << 16)
                let count = read(file, &buffer, buffer.count)
                done.resume(returning: Array(buffer.prefix(max(0, count))))
            }
        }
        guard !bytes.isEmpty else { throw Closed() }
        input = ArraySlice(Array(input) + bytes)
    }

    /// Repeats a command until its reply has some text.
    func wait(for text: String, in command: String) async throws {
        while try await !self(command).contains(text) { try await Task.sleep(for: .milliseconds(5)) }
    }
}

/// A namespace on some nodes, with a server and a client on each.
struct TestStore {
    let nodes: [Node]
    let namespaces: [Namespace]
    let servers: [RedisServer]
    let clients: [RedisClient]

    static func run(
        on nodes: [Node], shards: Int = 1, placement: ReplicaPlacement = .everyone,
        options: GroupOptions = GroupOptions(),
        configuration: PortConfiguration = .init(listen: "127.0.0.1:0"),
        _ body: (TestStore) async throws -> Void
    ) async throws {
        // A replica runs outside the test's task, so a task of the test records the violations of its invariants.
        let (violations, reporter) = AsyncStream<InvariantViolation>.makeStream()
        Task { for await violation in violations { Issue.record(violation) } }
        defer { reporter.finish() }
        let tasks = nodes.map { node in
            Task {
                let namespace = try await node.namespace(
                    Namespace.defaultName, shards: .exactly(shards), placement: placement, options: options,
                    reportViolation: { reporter.yield($0) })
                return (namespace, try await RedisServer(serving: namespace, on: node, configuration))
            }
        }
        var started: [(namespace: Namespace, server: RedisServer)] = []
        for task in tasks { started.append(try await task.value) }
        let servers = started.map(\.server)
        defer { Task { for server in servers { await server.close() } } }
        try await body(
            TestStore(
                nodes: nodes, namespaces: started.map(\.namespace), servers: servers,
                clients: servers.map(RedisClient.init)))
    }

    /// Returns true if all replicas of the first shards have the same state.
    func replicasAgree(shards: Int = 1) async throws -> Bool {
        for shard in 0..<shards {
            // A shard also has updates of its own, such as those that forget outcomes, so only states of one version are compared.
            var statuses: [GroupStatus] = []
            while Set(statuses.map(\.updates)).count != 1 {
                statuses = []
                for namespace in namespaces { statuses.append(try await namespace.status(ofShard: shard)) }
            }
            if Set(statuses.map(\.stateHash)).count > 1 { return false }
        }
        return true
    }
}

/// Runs a test with a namespace in memory.
func withStore(
    nodes: Int = 3, shards: Int = 1, placement: ReplicaPlacement = .everyone, _ body: (TestStore) async throws -> Void
) async throws {
    try await withCluster(of: nodes) { try await TestStore.run(on: $0, shards: shards, placement: placement, body) }
}

extension Namespace {
    fileprivate func status(ofShard index: Int) async throws -> GroupStatus {
        let shard = try await shards.shards.shard(index)
        // The query returns when this replica has run all updates.
        _ = try await shard.currentSettings()
        return try await shard.group.status(hashingState: true)
    }
}
