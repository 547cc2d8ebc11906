import ArgumentParser
import Glibc
import Lockstep
import LockstepConsole
import LockstepProcessCluster

/// The coordination primitive to measure.
enum Primitive: String, ExpressibleByArgument, CaseIterable {
    /// An uncontended lock.
    case lock
    /// A lock that every member wants.
    case handover
    /// A barrier of all members.
    case barrier
    /// An election: the handover from a leader that resigns, and from one that is killed.
    case election
}

/// Measures the coordination primitives: locks, barriers and elections.
struct CoordinationCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "coordination",
        abstract: "Measure locks, barriers and elections.",
        discussion: """
            Starts member processes on this host. With election, the leader is killed at the end. Each figure is the median \
            of the trials. 'Benchmarks/run coordination' adds etcd and ZooKeeper.
            """
    )

    @Option(
        help: "What is measured: lock, an uncontended lock; handover, one that all want; barrier; election.")
    var primitive = Primitive.lock

    @Option(help: "Where the callers run: poller, the thread that delivers, which is the default; or task, any other.")
    var caller: CallerPlace?

    @Flag(
        help: "Do the work of etcd or ZooKeeper: each change is on disk, the callers are clients, and all talk by TCP.")
    var asService = false

    @Option(help: "How many member processes to start, 3 to 16.")
    var members = 3

    @Option(help: "With lock, how many clients hold 10,000 others in the end, 1 to 1000; 0 leaves that part out.")
    var clients = 1000

    @Option(help: "How long each part takes, in seconds.")
    var seconds = 3.0

    @Option(help: "How often it is done, 1 to 100.")
    var trials = 1

    @OptionGroup var output: ReportOutput

    private var place: CallerPlace { caller ?? (asService ? .task : .poller) }

    func validate() throws {
        if asService, caller == .poller || primitive == .election {
            throw ValidationError(
                "--as-service measures clients, so it goes with neither --caller poller nor --primitive election.")
        }
        try ValidationError.check(members, in: 3...16, named: "--members")
        try ValidationError.check(clients, in: 0...1000, named: "--clients")
        try ValidationError.check(seconds: seconds)
        try ValidationError.check(trials, in: 1...100, named: "--trials")
    }

    func run() throws {
        Interruption.watch()
        let progress = ProgressLine()
        defer { progress.clear() }
        let figures = try (1...trials).map { number in
            progress.show("Trial \(number) of \(trials)")
            return try measure()
        }
        progress.clear()
        var report = GoalReport()
        for (index, figure) in figures[0].enumerated() {
            report.add(figure.name, figures.map { $0[index].value }.median)
        }
        try output.write(report)
    }

    // MARK: - One trial

    private typealias Figure = (name: String, value: UInt64)

    private func measure() throws -> [Figure] {
        let team = try startMembers()
        switch primitive {
        case .lock:
            return try measureLock(team)
        case .handover:
            let rate = Self.turnsPerSecond(try team.perform(CoordinationStep.takeTurnsAtLock))
            return [("handovers a second", rate)]
        case .barrier:
            return Self.percentiles("passed", of: try team.perform(CoordinationStep.passBarriers), as: "barrier")
        case .election:
            return try measureElection(team)
        }
    }

    private func startMembers() throws -> SteppedMembers {
        let team = try SteppedMembers(
            CoordinationMember.name,
            ["caller": place.rawValue, "clients": "\(clients)", "seconds": "\(seconds)", "as-service": "\(asService)"],
            count: members, in: nil, timeout: .seconds(seconds) * 3 + PerfLimits.answer,
            over: asService ? .tcp : .sharedMemory)
        try team.startAll()
        return team
    }

    private func measureLock(_ team: SteppedMembers) throws -> [Figure] {
        let alone = try team.perform(CoordinationStep.acquireAlone, onFirst: 1)
        let figures =
            Self.percentiles("acquired", of: alone, as: "acquire")
            + Self.percentiles("released", of: alone, as: "acquire and release")
        guard clients > 0 else { return figures }
        try team.perform(CoordinationStep.holdMany)
        let crowded = try team.perform(CoordinationStep.acquireAlone, onFirst: 1)
        return figures + Self.percentiles("acquired", of: crowded, as: "acquire among 10,000 held locks")
    }

    private func measureElection(_ team: SteppedMembers) throws -> [Figure] {
        let rate = Self.turnsPerSecond(try team.perform(CoordinationStep.takeTurnsAsLeader))
        try team.perform(CoordinationStep.becomeLeader, onFirst: 1)
        _ = try team.perform(CoordinationStep.succeedLeader, on: 1..<members)
        // Let the other candidates queue up before the leader dies.
        usleep(100_000)
        let killedAt = UInt64(now())
        team.killFirst()
        let electedAt = try (0..<members - 1).map { try team.figures(of: $0) }["elected"].reduce(.max, min)
        guard electedAt > killedAt else { throw team.failure("A successor was elected while the leader ran.") }
        return [
            ("from a leader that resigns to the next, ns", 1_000_000_000 / max(1, rate)),
            ("from a leader that is killed to the next, ns", electedAt - killedAt),
        ]
    }

    /// Returns the turns a second of all members together.
    static func turnsPerSecond(_ answers: [SteppedMembers.Figures]) -> UInt64 {
        UInt64(Double(answers["turns"].reduce(0, +)) * 1e9 / Double(answers["nanoseconds"].reduce(1, max)))
    }

    /// Returns the percentiles of one kind of time at the first member.
    private static func percentiles(_ field: String, of answers: [SteppedMembers.Figures], as name: String) -> [Figure]
    {
        ["p50", "p99", "max"].map { ("\(name), \($0) ns", answers["\(field)-\($0)"][0]) }
    }
}
