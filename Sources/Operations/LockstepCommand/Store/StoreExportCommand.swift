import ArgumentParser
import LockstepRedis

struct StoreExportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "export",
        abstract: "Write the keys and the functions of a running store to a file that Redis and Valkey load.")

    @Argument(help: "The file, such as dump.rdb. If fields of hashes expire, its name must end in .aof.")
    var file: String

    @Flag(help: "Export several shards while clients write. The file may then have a part of a transaction.")
    var allowWriters = false

    @Option(help: .cluster)
    var cluster: String?

    func run() async throws {
        try await StoreCommand.withStore(of: cluster, as: "export") {
            try await Exporter($0, allowingWriters: allowWriters).write(to: file, $1)
        }
    }
}
