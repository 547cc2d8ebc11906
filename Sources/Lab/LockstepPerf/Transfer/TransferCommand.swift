import ArgumentParser
import LockstepConsole
import LockstepProcessCluster

/// Measures how long a newcomer waits for the state of a group.
struct TransferCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "transfer",
        abstract: "Measure how long it takes to give a newcomer the state of a group.",
        discussion: """
            Starts two member processes on this host. The first has a state; the second joins, hosts the group, waits \
            until it has the state, and leaves, again and again. A trial takes from when it hosts the group until it is \
            a replica with the state.
            """
    )

    @Option(help: "How large the state is, in bytes, up to 16 GiB.")
    var state = 100_000_000

    @Option(help: "What it is: bytes in one array, or a map with entries of two 8-byte integers.")
    var shape = TransferShape.bytes

    @Option(help: "How often, 1 to 1000.")
    var trials = 5

    @OptionGroup var output: ReportOutput

    func validate() throws {
        try ValidationError.check(state, in: 0...16 << 30, named: "--state")
        try ValidationError.check(trials, in: 1...1000, named: "--trials")
    }

    func run() throws {
        Interruption.watch()
        try output.write(report(of: measure()))
    }

    /// Returns the newcomer's figures of each trial.
    private func measure() throws -> [SteppedMembers.Figures] {
        let members = try SteppedMembers(
            running: TransferMember.name, ["--state", "\(state)", "--shape", shape.rawValue, "--trials", "\(trials)"],
            count: 2, timeout: PerfLimits.join + PerfLimits.answer)
        let progress = ProgressLine()
        defer { progress.clear() }
        progress.show("The state is being made")
        _ = try members.figures(of: 0)
        return try (1...trials).map { number in
            progress.show("Trial \(number) of \(trials)")
            return try members.figures(of: 1)
        }
    }

    private func report(of trials: [SteppedMembers.Figures]) -> GoalReport {
        let times = trials["nanoseconds"]
        let bytesPerSecond = Double(state) / (Double(times.median) / 1e9)
        let memoryBytesPerSecond = Double(state) / (Double(trials["memoryNanoseconds"].median) / 1e9)
        let container = shape == .bytes ? "one array" : "a map of \(shape.count(of: state).grouped) entries"
        return GoalReport(
            "A newcomer gets a state of \(state.grouped) bytes, in \(container).",
            rows: [
                ("time", "\(times.median.asNanoseconds)   at most \((times.max() ?? 0).asNanoseconds)"),
                ("rate", bytesPerSecond.asBytesPerSecond),
                ("memory that was not in use is filled at", memoryBytesPerSecond.asBytesPerSecond),
            ],
            fields: [
                "shape": shape.rawValue,
                "stateBytes": state,
                "trials": trials.count,
                "milliseconds": Double(times.median) / 1e6,
                "bytesPerSecond": bytesPerSecond,
                "memoryBytesPerSecond": memoryBytesPerSecond,
                "trialMilliseconds": times.map { Double($0) / 1e6 },
            ])
    }
}
