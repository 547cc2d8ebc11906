import ArgumentParser
import Lockstep
import LockstepConsole
import LockstepRedis

struct StoreImportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Fill a running store from dumps of Redis or Valkey, or from a running primary.",
        discussion:
            "The store refuses all other writers until the import has ended. Run an interrupted import again to finish it."
    )

    @Argument(help: "The dump, or one dump for each primary of a Redis Cluster.")
    var files: [String] = []

    @Option(help: ArgumentHelp("The primary to follow.", valueName: "host[:port]"))
    var from: String?

    @Option(help: "The user at the primary, who needs PSYNC, REPLCONF and INFO.")
    var user: String?

    @Option(help: ArgumentHelp("The file with the password at the primary.", valueName: "path"))
    var passwordFile: String?

    @Flag(
        help:
            "Catch up with the primary, whose writers must have stopped, compare all keys, and let the store take writes."
    )
    var cutover = false

    @Flag(help: "Delete the keys and the functions that the store has.")
    var replace = false

    @Flag(help: "End an unfinished import without a comparison, and keep the keys that it has brought.")
    var stop = false

    @Option(help: .cluster)
    var cluster: String?

    private var address: NodeAddress? { from.flatMap { NodeAddress($0) ?? NodeAddress($0 + ":6379") } }

    func validate() throws {
        guard [!files.isEmpty, from != nil, stop].count(where: \.self) == 1 else {
            throw ValidationError("Give either dumps, or --from, or --stop.")
        }
        guard from == nil || address != nil else {
            throw ValidationError("--from must be a host, or a host and a port.")
        }
        guard from != nil || !cutover && passwordFile == nil else {
            throw ValidationError("--cutover and --password-file need --from.")
        }
        guard user == nil || passwordFile != nil else { throw ValidationError("--user needs --password-file.") }
        guard !(stop && replace) else { throw ValidationError("--stop keeps the keys. Leave out --replace.") }
    }

    func run() async throws {
        try await StoreCommand.withStore(of: cluster, as: "import") { namespace, progress in
            let importer = Importer(into: namespace, replacing: replace, progress)
            do {
                guard let address else { return try await stop ? importer.stop() : importer.load(files: files) }
                let primary = Primary(
                    at: address, user: user, password: try passwordFile.map(StoreRunCommand.firstLine))
                try await cutover ? importer.cutOver(from: primary) : importer.follow(primary)
            } catch  where importer.hasBegun {
                throw ProgramFailure(
                    "\(error)\nThe store refuses writes until an import has ended, or until `lockstep store import --stop`."
                )
            }
        }
    }
}
