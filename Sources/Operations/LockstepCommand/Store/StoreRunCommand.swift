import ArgumentParser
import CLockstep
import Glibc
@_spi(Services) import Lockstep
import LockstepCollectives
import LockstepConsole
import LockstepCoordination
import LockstepFabric
import LockstepFiles
import LockstepKafka
import LockstepLog
import LockstepObjects
import LockstepPipelines
import LockstepRedis
import LockstepSettings
import LockstepStorage
import LockstepStore
import LockstepStreams
import Logging

/// Runs a node of the store, or a whole cluster on this machine.
struct StoreRunCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run", abstract: "Run a replicated, durable store for Redis clients, Kafka clients and mounts.",
        discussion: """
            With --nodes, the command starts that many nodes on this machine, on consecutive ports, and starts a node again when it \
            ends. Without it, the command is one node. That node joins others by the settings LOCKSTEP_CLUSTER, LOCKSTEP_NAME, \
            LOCKSTEP_EXPECTING and so on, and runs alone if these are not set.

            The password is the first line of --password-file, or the value of LOCKSTEP_STORE_PASSWORD.
            """)

    @Option(
        help: ArgumentHelp(
            "The directory for the data. The default is LOCKSTEP_DATA_DIRECTORY.", valueName: "directory"))
    var data: String?

    @Option(help: "The number of nodes to start on this machine.")
    var nodes: Int?

    @Option(help: "The port for Redis clients. Further nodes take the following ports.")
    var port = 6379

    @Option(
        help: ArgumentHelp(
            "The port for Kafka clients. Further nodes take the following ports. Give it to all nodes or to none.",
            valueName: "port"))
    var kafkaPort: Int?

    @Option(
        help: ArgumentHelp(
            "The number of partitions of a topic that a Kafka client creates by using it.", valueName: "count"))
    var kafkaPartitions = 1

    @Flag(help: "Let no Kafka client create a topic by using it.")
    var kafkaExplicitTopics = false

    @Option(
        help: ArgumentHelp(
            "The address at which clients connect. Beyond loopback, a password is required.", valueName: "host"))
    var bind = "127.0.0.1"

    @Option(
        help: ArgumentHelp(
            "The host name that Kafka clients, Sentinel clients and Redis cluster clients get for this node, if it is not that of --bind.",
            valueName: "host"))
    var announce: String?

    @Option(
        help:
            "The most shards into which the store divides its keys as nodes join, the same on all nodes. By default the limit of the last start, or else 1, or no limit with --replicas."
    )
    var shards: Int?

    /// The number of shards with which a new store begins, so that a test has several shards on three nodes.
    @Option(help: .hidden)
    var exactShards: Int?

    @Option(
        help: "The number of shards of new streams. 'lockstep shards resize streams.partitions' changes it later.")
    var kafkaShards = 1

    @Option(
        help:
            "The number of nodes that keep each shard, the same on all nodes. By default the number of the last start, or every node."
    )
    var replicas: Int?

    @Flag(
        help:
            "Keep the keys on disk, so that they need not fit into memory. Give it to all nodes. A directory keeps this choice for good."
    )
    var onDisk = false

    @Option(
        help: ArgumentHelp(
            "The most bytes that the files of 'lockstep mount' may take. By default the size of the last start, or 1024GiB.",
            valueName: "size"), transform: Formats.size.value)
    var filesSize: Int?

    @Option(
        help: ArgumentHelp(
            "The bytes on each node's disk for the past of the files. By default the size of the last start, or 2GiB, or a sixteenth of a smaller disk.",
            valueName: "size"),
        transform: Formats.size.value)
    var filesHistory: Int?

    @Option(help: ArgumentHelp("The file with the password.", valueName: "path"))
    var passwordFile: String?

    @Option(help: ArgumentHelp("The PEM file with the certificate chain for TLS.", valueName: "path"))
    var tlsCertificate: String?

    @Option(help: ArgumentHelp("The PEM file with the private key for TLS.", valueName: "path"))
    var tlsKey: String?

    @Option(
        help: ArgumentHelp(
            "The address for metrics, health checks and the live page. Further nodes take the following ports.",
            valueName: "host:port"))
    var monitoring: String?

    /// The process with which this one ends.
    @Option(help: .hidden)
    var parent: Int32?

    var directory: String { data ?? NodeSettings()["LOCKSTEP_DATA_DIRECTORY"] ?? "" }

    var monitoringAddress: NodeAddress? {
        (monitoring ?? NodeSettings()["LOCKSTEP_MONITORING"]).flatMap(NodeAddress.init)
    }

    func validate() throws {
        guard !directory.isEmpty else { throw ValidationError("Name a directory for the data with --data.") }
        try ValidationError.check(nodes ?? 1, in: 1...64, named: "--nodes")
        // Several nodes take consecutive ports, so only a single node can let the system choose one with port 0.
        let firstPorts = nodes.map { 1...65536 - $0 } ?? (0...65535)
        try ValidationError.check(port, in: firstPorts, named: "--port")
        try ValidationError.check(kafkaPort ?? 1, in: firstPorts, named: "--kafka-port")
        try ValidationError.check(kafkaPartitions, in: 1...1024, named: "--kafka-partitions")
        try ValidationError.check(kafkaShards, in: 1...1024, named: "--kafka-shards")
        try ValidationError.check(shards ?? 1, in: 1...1024, named: "--shards")
        guard shards == nil || exactShards == nil else { throw ValidationError("Give --shards or --exact-shards.") }
        try ValidationError.check(replicas ?? 1, in: 1...(nodes ?? 64), named: "--replicas")
        try ValidationError.check(filesSize ?? 1, in: 1...FileTree.sizeMax, named: "--files-size")
        try ValidationError.check(filesHistory ?? 1, in: 1...1 << 62, named: "--files-history")
        guard kafkaPort != nil || kafkaPartitions == 1 && kafkaShards == 1 && !kafkaExplicitTopics else {
            throw ValidationError("The options for Kafka have no effect without a port. Add --kafka-port.")
        }
        guard (tlsCertificate == nil) == (tlsKey == nil) else {
            throw ValidationError("Give both --tls-certificate and --tls-key.")
        }
        if let monitoring, monitoringAddress == nil {
            throw ValidationError("--monitoring is '\(monitoring)'; it must be a host and a port.")
        }
    }

    func run() async throws {
        try await endWell {
            let server = try serverConfiguration()
            try server.check()
            try checkForRestoredNodes()
            guard let nodes else { return try await runNode(server) }
            try await LocalStore(self, nodes: nodes).run()
        }
    }

    /// Throws if the folder has the restored directory of a node that would not be started. The store would begin empty beside that directory.
    private func checkForRestoredNodes() throws {
        let local = (0..<64).map(LocalStore.name)
        // A folder that cannot be read is no restored directory.
        for name in (try? LocalDisk(directory).list()) ?? [] where !local.contains(name) {
            guard try Manifest.find(in: "\(directory)/\(name)")?.isRestored == true else { continue }
            throw ProgramFailure(
                "\"\(directory)/\(name)\" is the restored directory of one node. Give it to that node with --data, or restore for one machine with `--nodes node-1 node-2 node-3`."
            )
        }
    }

    private func serverConfiguration() throws -> PortConfiguration {
        var configuration = PortConfiguration(listen: NodeAddress(bind, port: port))
        configuration.announcedHost = announce
        configuration.password =
            try passwordFile.map(Self.firstLine) ?? getenv("LOCKSTEP_STORE_PASSWORD").map { String(cString: $0) }
        if let tlsCertificate, let tlsKey { configuration.tls = (tlsCertificate, tlsKey) }
        return configuration
    }

    /// The bytes of a password file that are read. No password is that long.
    private static let passwordBytesMax = 1024

    static func firstLine(of path: String) throws -> String {
        do {
            let bytes = try InputFile(path).read(upTo: passwordBytesMax)
            let line = bytes.prefix { $0 != UInt8(ascii: "\n") && $0 != UInt8(ascii: "\r") }
            return String(decoding: line, as: UTF8.self)
        } catch {
            throw LockstepError(.invalidConfiguration, "The file \"\(path)\" cannot be read: \(error.reason).")
        }
    }

    /// Returns the name of the cluster: that of the setting, or that of a data directory's owner, or a new name. The port in a
    /// new name keeps two stores of one machine apart.
    func cluster(of owner: LogOwner?) -> String {
        NodeSettings()["LOCKSTEP_CLUSTER"] ?? owner?.cluster ?? "store-\(port)"
    }

    // MARK: - One node

    private func runNode(_ server: PortConfiguration) async throws {
        if let parent, lockstep_die_with_parent(parent) != 0 { throw ProgramExit.failure }
        guard LocalStore.nodeCount(in: directory) == 0 else {
            throw ProgramFailure(
                "\"\(directory)\" has the data of several nodes. Add --nodes \(LocalStore.nodeCount(in: directory)).")
        }
        OpenFiles.raiseLimit()
        let configuration = try nodeConfiguration()
        let node = try await Node.join(configuration, logger: .ofCommand(configuration.name))
        guard configuration.role != .witness else { return try await node.run() }
        try await hostCoordination(on: node)
        let replicas = try remembered(replicas, as: "replicas")
        let shards = try remembered(shards, as: "shards")
        var options = GroupOptions(durability: .everyMember)
        if try remembered(onDisk ? 1 : nil, as: "on-disk") != nil { options.keyedStorage = .disk }
        let placement: ReplicaPlacement = replicas.map { .replicas($0, atLeast: 1) } ?? .everyone
        let namespace =
            if let exactShards {
                try await node.namespace(exactShards: exactShards, placement: placement, options: options)
            } else {
                try await node.namespace(shardsMax: shards, placement: placement, options: options)
            }
        _ = try await node.objects(placement: placement)
        let streams = kafkaPort == nil ? nil : try await node.streams(shards: kafkaShards, replicas: replicas)
        let files = try await hostFiles(on: node)
        var settings = server
        // Each server hosts a group and then waits for its data, which must not delay the other server's group.
        let authorizer = StoreAuthorizer()
        let opening = Task { [settings] in
            let server = try await RedisServer(serving: namespace, on: node, settings)
            await server.publishUsers(in: authorizer.users)
            return server
        }
        settings.listen = NodeAddress(bind, port: kafkaPort ?? 0)
        let kafka: KafkaServer? =
            if let streams {
                try await KafkaServer(
                    serving: streams, on: node, settings, partitions: kafkaPartitions,
                    createsTopics: !kafkaExplicitTopics, authorizer: authorizer)
            } else { nil }
        let redis = try await opening.value
        // After the last group is hosted, because a call in between would cost a returning node two more view changes.
        if let filesSize { try await files.setCapacity(filesSize) }
        let further = kafka.map { " and Kafka clients at \($0.address)" } ?? ""
        Terminal.writeLine(
            "\(configuration.name) \(LocalStore.readyText) \(redis.address)\(further) (process \(getpid())).")
        // The connections are closed after an error too, because a process with a frozen disk cannot end.
        var failure: (any Error)?
        do { try await node.run() } catch { failure = error }
        await redis.close()
        await kafka?.close()
        if let failure { throw failure }
    }

    /// Hosts the groups for the locks, the teams and the pipelines of clients.
    ///
    /// If witnesses have kept the cluster alive while all other nodes were down, the store's groups in memory have lost their state, all
    /// together. They describe only connections, so one node deletes them. The teams go last, because the other nodes wait for them.
    private func hostCoordination(on node: Node) async throws {
        let inMemory: [GroupID] = [
            "store.watches", "store.redis", "streams.kafka", PipelineService.group, Collectives.group,
        ]
        let deadline = ContinuousClock.now + node.configuration.joinTimeout
        while true {
            do {
                _ = try await (node.collectives(), node.coordination(), node.hostPipelines())
                return
            } catch let error as LockstepError where error.code == .stateLost && .now < deadline {
                let first = await node.views.first { _ in true }?.members.first { $0.role != .witness }
                for group in inMemory where first?.name == node.configuration.name { try await node.delete(group) }
                try await Task.sleep(for: .milliseconds(20))
            }
        }
    }

    private func hostFiles(on node: Node) async throws -> Files {
        let share = LocalDisk(directory).space.map { $0.totalBytes / 16 + 1 } ?? .max
        let history = try remembered(filesHistory, as: "files-history") ?? min(2 << 30, share)
        var options = GroupOptions(durability: .everyMember)
        options.snapshots.logBytes = min(options.snapshots.logBytes, max(1 << 20, history / 4))
        options.snapshots.retention = .bytes(history)
        return try await node.files(options: options)
    }

    /// Returns the value of an option, or else that of the last start. Otherwise a restart without the option would copy every shard to
    /// every node, split the keys, or remove the past of the files.
    private func remembered(_ value: Int?, as option: String) throws -> Int? {
        let path = "\(directory)/\(option)"
        guard let value else {
            guard access(path, F_OK) == 0 || errno != ENOENT else { return nil }
            guard let number = Int(try Self.firstLine(of: path)), number > 0 else {
                throw ProgramFailure("\"\(path)\" does not have the value of the last start. Give --\(option) again.")
            }
            return number
        }
        // A crash must leave the former value or the new value.
        let draft = "\(path).new"
        let line = "\(value)\n"
        let file = open(draft, O_WRONLY | O_CREAT | O_TRUNC | O_SYNC | O_CLOEXEC, 0o600)
        defer { if file >= 0 { close(file) } }
        guard file >= 0, write(file, line, line.utf8.count) == line.utf8.count, rename(draft, path) == 0 else {
            throw ProgramFailure("\"\(path)\" cannot be written: \(String(cString: strerror(errno))).")
        }
        return value
    }

    private func nodeConfiguration() throws -> NodeConfiguration {
        var settings = NodeSettings()
        // A node that is given a name is meant to join others, and must not found a store of its own by mistake.
        if !settings.isSet("LOCKSTEP_NAME"), !settings.isSet("LOCKSTEP_SEEDS") {
            settings.fallBack("LOCKSTEP_EXPECTING", to: "1")
        }
        let owner = try Manifest.find(in: directory)?.owner
        settings.fallBack("LOCKSTEP_CLUSTER", to: cluster(of: owner))
        settings.fallBack("LOCKSTEP_NAME", to: owner?.node ?? LocalStore.name(ofNode: 0))
        // One command may take long, and an operator cannot split it.
        settings.fallBack("LOCKSTEP_STALL_TIMEOUT", to: "120s")
        settings.fallBack("LOCKSTEP_DATA_DIRECTORY", to: directory)
        if let monitoring { settings.override(with: "LOCKSTEP_MONITORING=\(monitoring)") }
        var configuration = try settings.configuration()
        if let data { configuration.dataDirectory = data }
        return configuration
    }
}
