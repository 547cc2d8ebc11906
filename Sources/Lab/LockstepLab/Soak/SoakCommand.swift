import ArgumentParser
import Glibc
import LockstepConsole
import LockstepCoreTesting
import LockstepProcessCluster

/// Injects faults into real processes for a long time, and checks that no update is lost or repeated.
struct SoakCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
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

    @OptionGroup var output: ReportOutput

    /// The client processes of the soaks that have any.
    private static let clients = 2

    private var members: Int { size ?? (durable || rolling ? 3 : 5) }

    func validate() throws {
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
        // The checker of holds takes an exclusion for the end of the member's process.
        if tcp, coordination { throw ValidationError("--tcp cannot be combined with --coordination.") }
        if durable, coordination || tcp || canary {
            throw ValidationError("--durable cannot be combined with --coordination, --tcp or --canary.")
        }
    }

    func run() throws {
        Interruption.watch()
        let seed = seed ?? UInt64(UInt32.random(in: .min ... .max))
        let report =
            if rolling {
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
        let setup = ProcessCluster.Setup(
            members: members, pollers: pollers, tolerated: [WorkerProgram.excluded], sharesMore: coordination,
            mixesCalls: true, clients: Self.clients, isOverTCP: tcp, usesCanary: canary)
        let report = SoakReport(members: members, counting: WaveCluster.counts, seed: seed, options: clusterOptions)
        try Soak(limit: limit, report: report).run { try WaveCluster(setup, seed: $0, reportingTo: report) }
        return report
    }

    private func soakDurable(from seed: UInt64) throws -> SoakReport {
        let report = SoakReport(members: members, counting: DurableCluster.counts, seed: seed, options: clusterOptions)
        try Soak(limit: limit, report: report).run {
            try DurableCluster(seed: $0, members: members, pollers: pollers, reportingTo: report)
        }
        return report
    }

    private func soakRolling(from seed: UInt64) throws -> SoakReport {
        var setup = ProcessCluster.Setup(
            members: members, pollers: pollers, mixesCalls: true, clients: Self.clients, isOverTCP: tcp,
            dataFolder: durable ? try TemporaryFolder() : nil)
        setup.isStrict = true
        let report = SoakReport(members: members, counting: RollingCluster.counts, seed: seed, options: clusterOptions)
        try Soak(limit: limit, report: report).run { _ in try RollingCluster(setup, reportingTo: report) }
        return report
    }

    private var limit: Soak.Limit {
        if let restarts { return .count(.restarts, UInt64(restarts)) }
        return .seconds(60 * minutes)
    }

    /// The options that shape a cluster, as they are written.
    private var clusterOptions: [String] {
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
