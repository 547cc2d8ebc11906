import ArgumentParser
import LockstepConsole
import LockstepFleet
import LockstepTesting

/// Measures the coordination primitives: locks, barriers and elections.
struct CoordinationCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "coordination",
        abstract: "Measure locks, barriers and elections.",
        discussion: """
            Starts member processes on this host. With election, the leader kills itself at the end, and everything is \
            done as often as there are trials.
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
        let report = CoordinationReport(primitive, from: place, asService: asService, clients: clients, figures)
        try output.write(report)
    }

    private func measure() throws -> [CoordinationFigures] {
        let folder = asService ? try TemporaryFolder() : nil
        defer { withExtendedLifetime(folder) {} }
        let service = folder.map { ["--service-folder", $0.path] } ?? []
        let cluster = try PerfCluster(
            count: members, command: CoordinationMember.name,
            arguments: [
                "--primitive", primitive.rawValue, "--caller", place.rawValue, "--clients", "\(clients)",
                "--seconds", "\(seconds)",
            ] + service,
            patience: .seconds(seconds) * 3 + PerfLimits.answer, fabric: asService ? .tcp : .sharedMemory
        )
        return try cluster.follow { _ in }.flatMap { $0 }.compactMap { message in
            if case .coordination(let figures) = message { figures } else { nil }
        }
    }
}
