import ArgumentParser
import Glibc
import Lockstep
import LockstepConsole
import LockstepLog
import LockstepMirror
import LockstepSettings
import Logging

/// The commands for a mirror in another region.
struct MirrorCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "mirror", abstract: "Follow a cluster from another region, and take over when its region is lost.",
        discussion: """
            Every node of the cluster needs the setting LOCKSTEP_MIRROR, which chooses the fence between the regions: \
            witness:HOST:PORT, stop-with-mirror or no-fence.

            These commands use the settings LOCKSTEP_CLUSTER, LOCKSTEP_KEY_FILE, LOCKSTEP_SECURITY, and LOCKSTEP_NAME for the name in \
            their certificate, which is "mirror" or "witness" by default.
            """,
        subcommands: [Run.self, Promote.self, RunWitness.self])

    fileprivate static let logger = Logger.ofCommand("mirror")

    /// Returns the means to reach the cluster that is named by an option, by the setting, by a directory, or by a node of this host.
    fileprivate static func clientConfiguration(
        of cluster: String?, as name: String, in directory: String, mayBeLocal: Bool = false
    )
        throws -> ClientConfiguration
    {
        var configuration = try ClientConfiguration.ofCommand(name, cluster: cluster) {
            try Manifest.find(in: directory)?.owner.cluster
                ?? (mayBeLocal ? StatusAddress.all(inOne: nil).first?.cluster : nil)
        }
        // The setting LOCKSTEP_SEEDS may be meant for the nodes of the mirror's own region.
        configuration.seeds = []
        return configuration
    }

    struct Run: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Follow all durable groups of a cluster, until the process is ended or the mirror is promoted.")

        @Option(
            help: ArgumentHelp(
                "The addresses of some members, separated by commas. By default those of the last run, or the members on this host.",
                valueName: "seeds"), transform: Formats.seeds.value)
        var from: [NodeAddress]?

        @Option(help: ArgumentHelp("The mirror's directory. It is created if it is missing.", valueName: "directory"))
        var to: String

        @Option(help: "The name of the cluster. The default is LOCKSTEP_CLUSTER, or the cluster of the last run.")
        var cluster: String?

        @Option(
            help: ArgumentHelp(
                "The number of the cluster's former mirror, which is lost for good.", valueName: "number"))
        var replace: UInt64?

        func run() async throws {
            try await endWell {
                var configuration = try clientConfiguration(of: cluster, as: "mirror", in: to, mayBeLocal: from == nil)
                configuration.seeds = from ?? []
                try await Mirror(in: to, configuration, logger: logger).run(replacing: replace) {
                    Terminal.writeLine($0)
                }
            }
        }
    }

    struct Promote: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Turn a mirror into the data directory of one node of a new cluster.",
            discussion: """
                Without --accept-loss, the command stops the former cluster for good, and takes all its updates. If that cluster does \
                not answer, the command reports what may be lost, and changes nothing.

                With --accept-loss, the command does not ask the former cluster. It stops the leases of that cluster, and waits until \
                they have ended.

                A running `lockstep mirror run` hands the directory over, and ends.
                """)

        @Argument(help: "The mirror's directory.")
        var directory: String

        @Flag(help: "Promote the mirror although the last updates of the former cluster may be lost.")
        var acceptLoss = false

        @Option(
            help:
                "The name of the node that will use the directory. The default is the first name among the former members."
        )
        var name: String?

        @Option(
            help: ArgumentHelp(
                "The name of the new cluster. The default is the name of the former cluster.", valueName: "name"))
        var newCluster: String?

        func validate() throws {
            try name.map(ValidationError.check(nodeName:))
            try newCluster.map(ValidationError.check(clusterName:))
        }

        func run() async throws {
            try await endWell {
                // A directory that has no cluster is refused below.
                let configuration = try clientConfiguration(
                    of: Manifest.find(in: directory)?.owner.cluster ?? "none", as: "mirror", in: directory)
                let owner = try await Mirror(in: directory, configuration, logger: logger)
                    .promote(to: name, of: newCluster, acceptsLoss: acceptLoss) { Terminal.writeLine($0) }
                Terminal.writeLine(
                    """
                    The mirror is promoted. "\(directory)" is now the data directory of the node "\(owner.node)" of the cluster \
                    "\(owner.cluster)". Start that node with it, and give the other nodes directories from `lockstep log prepare`.
                    """)
            }
        }
    }

    struct RunWitness: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "witness",
            abstract: "Grant a cluster its leases from a third place, until its mirror is promoted.")

        @Option(
            help: ArgumentHelp(
                "The address at which the nodes and the mirror reach the witness.", valueName: "host:port"),
            transform: Formats.address.value)
        var listen: NodeAddress

        @Option(help: ArgumentHelp("The directory in which the witness remembers a promotion.", valueName: "directory"))
        var data: String

        @Option(help: "The name of the cluster. The default is LOCKSTEP_CLUSTER, or the cluster of the last run.")
        var cluster: String?

        func run() async throws {
            try await endWell {
                let configuration = try clientConfiguration(of: cluster, as: "witness", in: data)
                let witness = try await Witness(in: data, at: listen, configuration, logger: logger)
                Terminal.writeLine(
                    "The witness of \"\(configuration.cluster)\" listens at \(witness.address) (process \(getpid())).")
                try await witness.run()
            }
        }
    }
}
