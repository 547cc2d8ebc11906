import Glibc
import Lockstep
import LockstepConsole
import LockstepLog
import LockstepProcesses

/// The nodes of `lockstep store --nodes`, each a process of its own. They end when this process ends, however it ends.
struct LocalStore {
    private struct Child {
        var process: ChildProcess?
        /// The time at which the node is started; nil while it runs, and after an error that a restart would not fix.
        var start: ContinuousClock.Instant? = .now
        var wasReady = false
        /// The number of times that the node's storage has failed since the node was last ready.
        var storageFailures = 0
    }

    /// The words by which a node says that its port is open.
    static let readyText = "accepts Redis clients at"

    /// `EX_IOERR` and `EX_TEMPFAIL` of `sysexits.h`.
    private static let storageFailure: Int32 = 74
    private static let temporaryFailure: Int32 = 75
    /// The longest pause before a node is started again. The pause grows while its storage keeps failing.
    private static let pauseSecondsMax = 30

    private let command: StoreRunCommand
    private let count: Int
    private let cluster: String
    /// The path at the start, so that a node that is restarted after an upgrade runs the new program.
    private let program = ExecutableFolder.runningProgram

    init(_ command: StoreRunCommand, nodes count: Int) throws {
        guard case let present = Self.nodeCount(in: command.directory), present <= count else {
            throw ProgramFailure(
                "\"\(command.directory)\" has the data of \(Self.nodeCount(in: command.directory)) nodes. Start them all."
            )
        }
        guard try Manifest.find(in: command.directory) == nil else {
            throw ProgramFailure(
                "\"\(command.directory)\" has the data of a single node. Leave out --nodes, or name another directory.")
        }
        self.command = command
        self.count = count
        let directories = (0..<count).map { Self.directory(ofNode: $0, in: command.directory) }
        cluster = try command.cluster(of: directories.compactMap(Manifest.find).first?.owner)
    }

    static func name(ofNode index: Int) -> String { "node-\(index + 1)" }

    private static func directory(ofNode index: Int, in parent: String) -> String { "\(parent)/\(name(ofNode: index))" }

    /// Returns the number of nodes that have run with a directory.
    static func nodeCount(in parent: String) -> Int {
        (0..<64).last { access(directory(ofNode: $0, in: parent), F_OK) == 0 }.map { $0 + 1 } ?? 0
    }

    /// Runs until the process is ended, or until the nodes cannot run.
    func run() async throws {
        try prepareBesideRestoredNode()
        var children = Array(repeating: Child(), count: count)
        while children.contains(where: { $0.process != nil || $0.start != nil }) {
            for index in children.indices { try tend(&children[index], index) }
            // A second start repairs damage. A store that has served keeps trying, because a full disk may get room again.
            let lacksQuorum = 2 * children.count { $0.storageFailures > 1 } >= count
            if lacksQuorum, !children.contains(where: \.wasReady) { throw ProgramExit(code: Self.storageFailure) }
            try await Task.sleep(for: .milliseconds(20))
        }
        throw ProgramExit.failure
    }

    /// Lets the nodes that have no data wait for a node whose directory was restored or promoted.
    private func prepareBesideRestoredNode() throws {
        let disks = (0..<count).map { LocalDisk(Self.directory(ofNode: $0, in: command.directory)) }
        // A damaged directory is not overwritten: `prepare` refuses a directory with files, and its node reports the damage.
        let manifests = try disks.map { try Manifest.find(in: $0.path) }
        guard let restored = manifests.compactMap(\.self).first(where: \.isRestored) else { return }
        for index in disks.indices where manifests[index] == nil {
            try LogStore.prepare(disks[index], for: Self.name(ofNode: index), awaiting: restored)
        }
    }

    /// Starts a node when its time has come, passes on its output, and notices its end.
    private func tend(_ child: inout Child, _ index: Int) throws {
        if let start = child.start, start <= .now {
            child.process = try self.start(index)
            child.start = nil
        }
        let status = child.process?.status
        for line in child.process?.newLines() ?? [] {
            if line.contains(Self.readyText) {
                child.wasReady = true
                child.storageFailures = 0
            }
            Terminal.writeLine(line)
        }
        guard let status else { return }
        child.process = nil
        if status == .code(Self.storageFailure) {
            child.storageFailures += 1
        } else if case .code(let code) = status, code != 0, code != Self.temporaryFailure {
            guard child.wasReady else { throw ProgramExit(code: code) }
            return Terminal.writeLine("\(Self.name(ofNode: index)) has ended with an error, and is not started again.")
        }
        let seconds = min(max(child.storageFailures, 1), Self.pauseSecondsMax)
        let pause = seconds == 1 ? "a second" : "\(seconds) seconds"
        Terminal.writeLine("\(Self.name(ofNode: index)) has ended, and starts again in \(pause).")
        child.start = .now + .seconds(seconds)
    }

    private func start(_ index: Int) throws -> ChildProcess {
        let options: KeyValuePairs<String, String?> = [
            "data": Self.directory(ofNode: index, in: command.directory), "port": "\(command.port + index)",
            "kafka-port": command.kafkaPort.map { "\($0 + index)" }, "kafka-partitions": "\(command.kafkaPartitions)",
            "bind": command.bind,
            "announce": command.announce, "shards": command.shards.map(String.init),
            "exact-shards": command.exactShards.map(String.init), "kafka-shards": "\(command.kafkaShards)",
            "replicas": command.replicas.map(String.init),
            "files-size": command.filesSize.map(String.init), "files-history": command.filesHistory.map(String.init),
            "password-file": command.passwordFile, "tls-certificate": command.tlsCertificate, "tls-key": command.tlsKey,
            "monitoring": command.monitoringAddress.map { NodeAddress($0.host, port: $0.port + index).description },
            "parent": "\(getpid())",
        ]
        let flags =
            (command.onDisk ? ["--on-disk"] : []) + (command.kafkaExplicitTopics ? ["--kafka-explicit-topics"] : [])
        let settings = [
            "LOCKSTEP_CLUSTER=\(cluster)", "LOCKSTEP_NAME=\(Self.name(ofNode: index))", "LOCKSTEP_EXPECTING=\(count)",
        ]
        return try ChildProcess(
            "/usr/bin/env",
            settings + [program, "store"] + flags
                + options.compactMap { name, value in value.map { "--\(name)=\($0)" } })
    }
}
