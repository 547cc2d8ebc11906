import ArgumentParser
import CLockstep
import Glibc
import Lockstep
import LockstepConsole
import LockstepProcessCluster
import Logging

/// The options that the parent passes to every member of a measurement.
struct MemberOptions: ParsableArguments {
    @Option var cluster: String
    @Option var name: String
    @Option var expecting: Int
    @Option var parent: Int32
    /// The addresses of the first members, which are the voters; none over shared memory.
    @Option(name: .customLong("seed")) var seeds: [NodeAddress] = []
    /// This member's own host, if that is not the seed's.
    @Option var host: String?
    @Option var fabric = PerfFabric.sharedMemory
    /// The folder with this member's certificate.
    @Option var credentials: String?
    /// The time that a member may be silent, in milliseconds; nil for the fabric's default.
    @Option var failureTimeout: Int?
    /// The member's number of pollers.
    @Option var pollers = 1
    @Option var monitoring = MonitoringUse.off

    /// Joins the cluster. The first view waits for all members, unless `expecting` gives a smaller number.
    func join(regionBytes: Int, logLevel: Logger.Level = .warning, expecting: Int? = nil, dataDirectory: String? = nil)
        async throws -> Node
    {
        // Without a parent, the output of a member has no reader.
        guard lockstep_die_with_parent(parent) == 0 else { throw ProgramExit.failure }
        var logger = Logger(label: name) { StreamLogHandler.standardError(label: $0) }
        logger.logLevel = logLevel
        var configuration = NodeConfiguration(cluster: cluster, name: name, expecting: expecting ?? self.expecting)
        configuration.joinTimeout = PerfLimits.join
        configuration.rejoin = .never
        configuration.dataDirectory = dataDirectory
        configuration.regionBytes = regionBytes
        configuration.pollers = .count(pollers)
        configuration.monitoring = monitoring.settings
        if let first = seeds.first {
            let number = Int(name.dropFirst()) ?? 0
            configuration.fabric = fabric.choice(forMember: number, credentials: credentials)
            configuration.seeds = seeds
            configuration.listen = number < seeds.count ? seeds[number] : NodeAddress(host ?? first.host, port: 0)
            // All members share the processors, and a silent one cannot be told from one that waits for its turn.
            configuration.failureTimeout = .seconds(1)
        }
        if let failureTimeout { configuration.failureTimeout = .milliseconds(failureTimeout) }
        return try await Node.join(configuration, logger: logger)
    }

    /// Stays in the cluster for the other members, until the parent ends this process.
    func stay() async throws {
        while true { try await Task.sleep(for: .seconds(PerfLimits.secondsMax)) }
    }
}

extension NodeAddress: ExpressibleByArgument {
    /// Parses a command-line argument.
    public init?(argument: String) { self.init(argument) }
}
