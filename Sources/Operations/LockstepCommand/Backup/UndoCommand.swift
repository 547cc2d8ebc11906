import ArgumentParser
import Glibc
@_spi(Services) import Lockstep
import LockstepBackup
import LockstepConsole
import LockstepFiles
import LockstepLog
import LockstepProcesses
import LockstepRedis
import LockstepStorage
import LockstepStore
import LockstepStreams
import Logging

/// Takes one part of a running store back to a moment of a backup.
///
/// The command restores that part's groups to a temporary folder, runs them as a cluster of one node, and copies from there.
struct UndoCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "undo",
        abstract: "Take the keys, one topic or one folder of a running store back to a moment. Everything else stays.",
        discussion: """
            The later changes of that part are lost, so take a backup first. The command needs room in TMPDIR for the restored data. \
            If it is interrupted, run it again.

            \(Timestamp.help)
            """)

    @Argument(help: "The directory of a backup.")
    var backup: String

    @Option(
        help: ArgumentHelp("Keep only the updates before this time. By default all of the backup.", valueName: "time"),
        transform: Timestamp.parse)
    var until: Timestamp?

    @Flag(help: "Take all keys and functions back. Clients get READONLY or LOADING meanwhile.")
    var keys = false

    // Of a repeated option that is no array, the parser would silently keep the last.
    @Option(
        name: .customLong("topic"),
        help: ArgumentHelp("The topic to take back, with the positions of its consumer groups.", valueName: "name"))
    var topics: [String] = []

    @Option(
        name: .customLong("folder"),
        help: ArgumentHelp("The folder or file to take back, from the top of the files.", valueName: "path"))
    var folders: [String] = []

    @Flag(
        help:
            "Read a past that another release has written. This release must treat those updates as they were treated then."
    )
    var anyRelease = false

    @Option(help: .cluster)
    var cluster: String?

    func validate() throws {
        guard (keys ? 1 : 0) + topics.count + folders.count == 1 else {
            throw ValidationError("Give --keys, one --topic or one --folder. Run the command once for each part.")
        }
    }

    /// The name of the service that has the chosen part.
    private var service: String {
        keys ? Namespace.defaultName : folders.isEmpty ? Streams.defaultName : Files.defaultName
    }

    func run() async throws {
        // A cancelled task still removes its temporary folder.
        let signals = ProgramSignals.sequence(SIGINT, SIGTERM)
        let work = Task { try await undo() }
        let watch = Task {
            for await number in signals {
                work.cancel()
                // A second signal ends the command at once.
                signal(number, SIG_DFL)
            }
        }
        defer { watch.cancel() }
        do {
            try await work.value
        } catch  where work.isCancelled {
            let state = keys ? " Until then, the store may refuse its clients." : ""
            throw ProgramFailure("The undo was interrupted. Run it again.\(state)")
        }
    }

    private func undo() async throws {
        let source = try Backup(at: backup)
        let configuration = try ClientConfiguration.ofCommand("client", cluster: cluster)
        guard source.store.manifest.owner.cluster == configuration.cluster else {
            throw ProgramFailure(
                "\"\(backup)\" is a backup of \"\(source.store.manifest.owner.cluster)\", and not of \"\(configuration.cluster)\". Name a backup of this cluster."
            )
        }
        try await endWell {
            let client = try await Client.connect(configuration, logger: .ofCommand("undo"))
            var failure: (any Error)?
            do { try await withPast(of: source) { try await copy(from: $0, scratch: $1, to: client) } } catch {
                failure = error
            }
            await client.close()
            if let failure { throw failure }
        }
    }

    /// Runs `body` with a node that has the service as it was, and with a temporary folder.
    private func withPast(of source: Backup, _ body: (Node, _ scratch: String) async throws -> Void) async throws {
        let owner = LogOwner(cluster: "undo-\(randomNumber())", node: "past")
        var restore = try Restore(source, before: until, for: [owner.node])
        restore.keepOnly(service: service)
        guard !restore.histories.isEmpty else {
            throw ProgramFailure("The backup has nothing of \"\(service)\" at that moment. Check --until.")
        }
        if anyRelease { restore.allowAnyRelease() }
        let scratch = try TemporaryFolder()
        let data = "\(scratch.path)/data"
        try DirectoryCopy(on: LocalDisk(data)).showingProgress(in: data) { try restore.fill($0, for: owner) }
        var logger = Logger.ofCommand("past")
        logger.logLevel = .error
        var configuration = NodeConfiguration(
            cluster: owner.cluster, name: owner.node, expecting: 1, dataDirectory: data)
        configuration.key = .secret((0..<32).map { _ in .random(in: .min ... .max) })
        configuration.stallTimeout = .seconds(120)
        let node = try await Node.join(configuration, logger: logger)
        var failure: (any Error)?
        do { try await body(node, scratch.path) } catch { failure = error }
        await node.leave()
        withExtendedLifetime(scratch) {}
        if let failure { throw failure }
    }

    private func copy(from past: Node, scratch: String, to client: Client) async throws {
        let moment = until.map { "before \($0.text)" } ?? "at the end of the backup"
        if let topic = topics.first {
            let streams = try await past.streamsAtRest()
            try await past.waitUntilLoaded(groupsWithPrefix: service)
            guard try await streams.list().contains(where: { $0.name == topic }) else {
                throw ProgramFailure(
                    "The topic \"\(topic)\" did not exist at that moment. Check the name and the time.")
            }
            try await client.streams().restore(topic, from: streams)
            Terminal.writeLine("The topic \"\(topic)\" and its consumer groups are as they were \(moment).")
        } else if let folder = folders.first {
            let files = try await past.files()
            try await past.waitUntilLoaded(groupsWithPrefix: service)
            guard try await files.attributes(of: folder, followingLink: false) != nil else {
                throw ProgramFailure(
                    "\"\(folder)\" did not exist at that moment. Check the time, and leave the mount point out of the path."
                )
            }
            let count = try await client.files().restore(folder, from: files)
            Terminal.writeLine("\"\(folder)\" is as it was \(moment), with \(count) files and folders.")
        } else {
            var options = GroupOptions(durability: .everyMember)
            options.keyedStorage = .disk
            let namespace = try await past.namespace(options: options)
            try await past.waitUntilLoaded(groupsWithPrefix: service)
            // Only an append-only file can have the deadlines of fields.
            let dump = "\(scratch)/keys.aof"
            try await Exporter(namespace).write(to: dump, Progress { _ in })
            let importer = Importer(
                into: try await client.namespace(), replacing: true, Progress { Terminal.writeLine($0) })
            do {
                try await importer.load(files: [dump])
            } catch  where importer.hasBegun {
                throw ProgramFailure("\(error)\nThe store refuses writes until you have run this command again.")
            }
            Terminal.writeLine("The keys are as they were \(moment).")
        }
    }
}
