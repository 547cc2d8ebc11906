import ArgumentParser
import Lockstep
import LockstepConsole
import LockstepRedis
import LockstepStore
import Logging

struct StoreCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "store", abstract: StoreRunCommand.configuration.abstract,
        discussion:
            "'lockstep store --data DIRECTORY' is short for 'lockstep store run --data DIRECTORY', whose help lists the options.",
        subcommands: [StoreRunCommand.self, StoreImportCommand.self, StoreExportCommand.self],
        defaultSubcommand: StoreRunCommand.self)

    /// Runs `body` with the store of a running cluster.
    static func withStore(of cluster: String?, as name: String, _ body: (Namespace, Progress) async throws -> Void)
        async throws
    {
        try await endWell {
            let client = try await Client.connect(.ofCommand(name, cluster: cluster), logger: .ofCommand(name))
            var failure: (any Error)?
            do { try await body(client.namespace(), Progress { Terminal.writeLine($0) }) } catch { failure = error }
            await client.close()
            if let failure { throw failure }
        }
    }
}
