import ArgumentParser
import Glibc
import Lockstep
import LockstepConsole
import LockstepFiles
import LockstepMount
import LockstepSettings
import Logging

/// Shows the files of a cluster in a directory of this machine.
struct MountCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "mount", abstract: "Show the files of a running store in a directory.",
        discussion: """
            The command runs until it is ended or the directory is unmounted. On another host than the store's, it finds the store by the \
            settings LOCKSTEP_CLUSTER, LOCKSTEP_SEEDS, LOCKSTEP_KEY_FILE, LOCKSTEP_SECURITY, and LOCKSTEP_NAME for the name in its certificate.

            \(Timestamp.help)
            """)

    @Argument(help: "An existing directory.")
    var directory: String

    @Option(help: .cluster)
    var cluster: String?

    @Option(help: "The name of the files, if a program of your own hosts them under another name.")
    var name = Files.defaultName

    @Option(
        help: ArgumentHelp("Show the files as they were at a time, read-only.", valueName: "time"),
        transform: Timestamp.parse
    )
    var at: Timestamp?

    @Flag(help: "Let other users of this machine use the files, as far as their permissions allow.")
    var allowOther = false

    @Option(
        help: ArgumentHelp(
            "The names of the files that the kernel may cache while they are open for reading, so that programs can map them. Repeat the option for several patterns.",
            valueName: "pattern"))
    var cache = Mount.usualCachedNames

    @Option(
        help: ArgumentHelp(
            "The time after which a silent mount loses its locks and open files. (default: 10s)", valueName: "duration"),
        transform: Formats.duration.value)
    var sessionTimeout: Duration?

    func run() async throws {
        let past = at.map { " as of \($0.text)" }
        try await endWell {
            var configuration = try ClientConfiguration.ofCommand("mount", cluster: cluster)
            configuration.sessionTimeout = sessionTimeout ?? .seconds(10)
            let logger = Logger.ofCommand("mount")
            let client = try await Client.connect(configuration, logger: logger)
            do {
                let mount = try await Mount(client, files: name, at: at, cachedNames: cache, logger: logger)
                try await mount.run(at: directory, allowsOthers: allowOther) {
                    Terminal.writeLine(
                        "\(directory) shows the files of \(client.configuration.cluster)\(past ?? "") (process \(getpid()))."
                    )
                }
            } catch {
                await client.close()
                guard let error = error as? MountError, error.isUnavailable else { throw error }
                Terminal.writeError(error.description)
                // `EX_UNAVAILABLE` of `sysexits.h`.
                throw ProgramExit(code: 69)
            }
            // This ends the session, so the locks of the mount are free at once.
            await client.close()
        }
    }
}
