import ArgumentParser
import Glibc
import LockstepConsole
import LockstepFleet
import LockstepTesting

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

    /// The lifetime of one cluster.
    private static let seconds = 20.0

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
        let report: any SoakResult =
            if let hosts { try soak(hosts: hosts, from: seed) } else if rolling { try soakRolling() } else if durable {
                try soakDurable(from: seed)
            } else {
                try soak(from: seed)
            }
        try output.write(report)
        if report.violation != nil { throw ProgramExit.failure }
    }

    private func soak(hosts: Int, from first: UInt64) throws -> HostSoakReport {
        var setup = HostSoakReport.Setup(hosts: hosts)
        if !only.isEmpty { setup.kinds = only }
        if let failureTimeout { setup.failureTimeout = failureTimeout }
        let report = HostSoakReport(setup, seed: first)
        let progress = ProgressLine()
        defer { progress.clear() }
        func isOver() -> Bool { faults.map { report.faults.count >= $0 } ?? (report.seconds >= 60 * minutes) }
        repeat {
            let run = try HostSoakRun(seed: first &+ report.clusters, reportingTo: report)
            report.clusters += 1
            try run.run(faults: min(HostSoakReport.faultsPerCluster, (faults ?? .max) - report.faults.count)) {
                progress.show("\(report.seconds.fixed(0)) s: \(report.faults.count) faults")
                return isOver()
            }
        } while !isOver() && report.violation == nil
        return report
    }

    private func soakRolling() throws -> RollingSoak {
        let soak = try RollingSoak(members: members, pollers: pollers, isOverTCP: tcp, isDurable: durable)
        let progress = ProgressLine()
        defer { progress.clear() }
        try soak.run {
            progress.show("\(soak.seconds.fixed(0)) s: \(soak.restarts) rolling restarts")
            return restarts.map { soak.restarts >= $0 } ?? (soak.seconds >= 60 * minutes)
        }
        return soak
    }

    private func soakDurable(from first: UInt64) throws -> DurableSoakReport {
        let report = DurableSoakReport(seed: first)
        let progress = ProgressLine()
        defer { progress.clear() }
        func isOver() -> Bool { restarts.map { report.restarts >= $0 } ?? (report.seconds >= 60 * minutes) }
        var seed = first
        repeat {
            try DurableSoakRun(seed: seed, members: members, pollers: pollers, reportingTo: report).run {
                progress.show("\(report.seconds.fixed(0)) s: \(report.restarts) restarts of all")
                return isOver()
            }
            seed &+= 1
        } while !isOver() && report.violation == nil
        return report
    }

    private func soak(from first: UInt64) throws -> SoakReport {
        let options =
            (pollers == 1 ? "" : " --pollers \(pollers)") + (coordination ? " --coordination" : "")
            + (tcp ? " --tcp" : "") + (canary ? " --canary" : "")
        var report = SoakReport(members: members, seed: first, options: options)
        let progress = ProgressLine()
        defer { progress.clear() }
        let start = ContinuousClock.now
        let end = ContinuousClock.now + .seconds(60 * minutes)
        repeat {
            let run = try SoakRun(
                seed: first &+ report.clusters, members: members, pollers: pollers, sharesMore: coordination,
                isOverTCP: tcp, usesCanary: canary)
            do {
                let verdict = try run.run(until: min(end, .now + .seconds(Self.seconds))) { counts in
                    let seconds = (.now - start) / .seconds(1)
                    progress.show("\(seconds.fixed(0)) s: \((report.counts + counts).text)")
                }
                report.add(run.counts, story: run.story, verdict)
            } catch let failure as ProgramFailure {
                report.add(run.counts, story: run.story, violation: failure.description)
            }
        } while .now < end && report.violation == nil
        report.seconds = (.now - start) / .seconds(1)
        return report
    }
}

/// The report of any kind of soak.
private protocol SoakResult: PrintableReport {
    var violation: String? { get }
}

extension SoakReport: SoakResult {}
extension RollingSoak: SoakResult {}
extension DurableSoakReport: SoakResult {}
extension HostSoakReport: SoakResult {}
