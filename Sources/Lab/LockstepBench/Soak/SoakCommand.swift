import ArgumentParser
import Glibc
import LockstepConsole
import LockstepCoreTesting
import LockstepFleet

/// Injects faults into real processes for a long time, and checks that no update is lost or repeated.
package struct SoakCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "soak",
        abstract: "Kill, stop, add and remove members under load, and check that no update is lost.",
        discussion: """
            Starts one cluster of processes after the other on this host. While members and clients make updates and \
            queries, some members are killed with -9, all but one at once too, stopped for shorter or longer than the \
            others wait, asked to leave, or added. At the end of each cluster, every update that was acknowledged must be \
            on every replica exactly once, with the result that its caller was told, all replicas must be equal, and every \
            effect outside must have been done.

            With --durable the group is on disk, in $TMPDIR or /var/tmp. One, two and all members are killed and started \
            again, also during a recovery. Between runs the files of one member are damaged or lost, and one member's disk \
            is filled where this user may mount a tmpfs in a private namespace.

            With --rolling one member after the other gets SIGTERM and is started again. No call of a client or of a staying \
            member may fail, and the leaving member must answer its calls in flight.

            With --hosts each member of a durable group has a network namespace of its own, and so have two clients. \
            Waves of faults kill, stop and restart any number of hosts, and partition the network. After each wave the \
            network heals and the dead hosts of some majority are started. Then the cluster must answer every member and \
            client without an operator. This needs root and iproute2.

            The events of a cluster follow from its seed, the moments when processes get to run do not. The exit code \
            is 1 if anything was wrong; then the seed and the last events are printed.
            """
    )

    @Option(help: "For how long, in minutes.")
    var minutes = 1.0

    @Option(
        name: .customLong("members"),
        help: "How many members a cluster shall have, 3 to 16. Without it 5, or 3 with --durable or --rolling.")
    var size: Int?

    @Option(help: "The seed of the first cluster; each next one has the next. Without it, one is drawn.")
    var seed: UInt64?

    @Option(help: "How many pollers each member has: 1, 2, 4 or 8.")
    var pollers = 1

    @Flag(help: "Let members use locks, barriers, queues and all that they share too, and check what they saw.")
    var coordination = false

    @Flag(help: "Let members reach each other over TCP, as if each was on a host of its own, and cut connections too.")
    var tcp = false

    @Flag(help: "Let one replica run each update before the others.")
    var canary = false

    @Flag(help: "Keep the group on disk, kill all members at once too, damage files, and fill a disk.")
    var durable = false

    @Flag(help: "Only restart the members one by one, and let no call fail.")
    var rolling = false

    @Option(help: "With --durable or --rolling: end after so many restarts of all members, and not after --minutes.")
    var restarts: Int?

    @Option(
        help: "Run on this many hosts, 3 to 9, which are network namespaces, and check that the cluster comes back.")
    var hosts: Int?

    @Option(help: "With --hosts: end after so many faults, and not after --minutes.")
    var faults: Int?

    @Option(parsing: .upToNextOption, help: "With --hosts: inject only these kinds of faults.")
    var only: [HostFault] = []

    @Option(help: "With --hosts: the members' failureTimeout in milliseconds, for a busy machine. Without it 100.")
    var failureTimeout: Int?

    @OptionGroup var output: ReportOutput

    /// The members' `failureTimeout` with `--hosts`, in milliseconds.
    private static let defaultFailureTimeout = 100
    /// The client processes of the soaks that have any on this host.
    private static let clients = 2

    private var members: Int { size ?? (durable || rolling ? 3 : 5) }

    package init() {}

    package func validate() throws {
        guard minutes > 0, minutes <= 60 * 24 * 7 else {
            throw ValidationError("--minutes must be more than 0 and at most 10080, not \(minutes).")
        }
        try ValidationError.check(members, in: 3...16, named: "--members")
        try ValidationError.check(pollers: pollers)
        try ValidationError.check(restarts ?? 1, in: 1...1_000_000, named: "--restarts")
        if restarts != nil, !durable, !rolling { throw ValidationError("--restarts needs --durable or --rolling.") }
        if rolling, coordination || canary {
            throw ValidationError("--rolling cannot be combined with --coordination or --canary.")
        }
        if durable, coordination || tcp || canary {
            throw ValidationError("--durable cannot be combined with --coordination, --tcp or --canary.")
        }
        try validateHosts()
    }

    private func validateHosts() throws {
        guard let hosts else {
            if faults == nil, only.isEmpty, failureTimeout == nil { return }
            throw ValidationError("--faults, --only and --failure-timeout need --hosts.")
        }
        try ValidationError.check(hosts, in: 3...9, named: "--hosts")
        if let faults { try ValidationError.check(faults, in: 1...1_000_000, named: "--faults") }
        if let failureTimeout { try ValidationError.check(failureTimeout, in: 20...5000, named: "--failure-timeout") }
        if size != nil || pollers != 1 || coordination || tcp || canary || durable || rolling {
            throw ValidationError(
                "--hosts cannot be combined with --members, --pollers, --coordination, --tcp, --canary, --durable or --rolling."
            )
        }
    }

    package func run() throws {
        Interruption.watch()
        let seed = seed ?? UInt64(UInt32.random(in: .min ... .max))
        let report =
            if let hosts {
                try soakHosts(hosts, from: seed)
            } else if rolling {
                try soakRolling(from: seed)
            } else if durable {
                try soakDurable(from: seed)
            } else {
                try soakInWaves(from: seed)
            }
        try output.write(report)
        if report.violation != nil { throw ProgramExit.failure }
    }

    // MARK: - Kinds of soaks

    private func soakInWaves(from seed: UInt64) throws -> SoakReport {
        // On a busy host, live members may be suspected.
        let setup = Fleet.Setup(
            members: members, pollers: pollers, tolerated: [FleetWorker.excluded], sharesMore: coordination,
            mixesCalls: true, clients: Self.clients, isOverTCP: tcp, usesCanary: canary)
        let report = SoakReport(.members(members), counting: WaveCluster.counts, seed: seed, options: fleetOptions)
        try Soak(limit: limit, report: report).run { try WaveCluster(setup, seed: $0, reportingTo: report) }
        return report
    }

    private func soakDurable(from seed: UInt64) throws -> SoakReport {
        let report = SoakReport(.members(members), counting: DurableCluster.counts, seed: seed, options: fleetOptions)
        try Soak(limit: limit, report: report).run {
            try DurableCluster(seed: $0, members: members, pollers: pollers, reportingTo: report)
        }
        return report
    }

    private func soakRolling(from seed: UInt64) throws -> SoakReport {
        var setup = Fleet.Setup(
            members: members, pollers: pollers, mixesCalls: true, clients: Self.clients, isOverTCP: tcp,
            dataFolder: durable ? try TemporaryFolder() : nil)
        setup.isStrict = true
        let report = SoakReport(.members(members), counting: RollingCluster.counts, seed: seed, options: fleetOptions)
        try Soak(limit: limit, report: report).run { _ in try RollingCluster(setup, reportingTo: report) }
        return report
    }

    private func soakHosts(_ hosts: Int, from seed: UInt64) throws -> SoakReport {
        let setup = HostCluster.Setup(
            hosts: hosts, kinds: only.isEmpty ? HostFault.allCases : only,
            failureTimeout: failureTimeout ?? Self.defaultFailureTimeout, faults: faults)
        var options = ["--hosts", "\(hosts)", "--faults", "\(HostCluster.faultsMax)"]
        if !only.isEmpty { options += ["--only"] + only.map(\.rawValue) }
        if let failureTimeout { options += ["--failure-timeout", "\(failureTimeout)"] }
        let report = SoakReport(.hosts(hosts), counting: HostCluster.counts, seed: seed, options: options)
        try Soak(limit: limit, report: report).run { try HostCluster(setup, seed: $0, reportingTo: report) }
        return report
    }

    private var limit: Soak.Limit {
        if let faults { return .count(.faults, UInt64(faults)) }
        if let restarts { return .count(.restarts, UInt64(restarts)) }
        return .seconds(60 * minutes)
    }

    /// The options that shape a cluster on this host, as they are written.
    private var fleetOptions: [String] {
        var words = ["--members", "\(members)"]
        if pollers != 1 { words += ["--pollers", "\(pollers)"] }
        if coordination { words.append("--coordination") }
        if tcp { words.append("--tcp") }
        if canary { words.append("--canary") }
        if durable { words.append("--durable") }
        if rolling { words.append("--rolling") }
        return words
    }
}
