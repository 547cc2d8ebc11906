import LockstepConsole
import LockstepProcessCluster

/// Leads three member processes through the steps of `lockstep-perf durable`.
final class DurableMeasurement {
    private let options: DurableCommand
    private let members: SteppedMembers
    private var report = GoalReport()
    /// The answered updates of the durable group.
    private var answered: UInt64 = 0

    private static let rounds = 5

    init(_ options: DurableCommand) throws {
        self.options = options
        members = try SteppedMembers(
            DurableMember.name,
            ["seconds": "\(options.seconds)", "missed": "\(options.missed)", "megabytes": "\(options.megabytes)"],
            in: options.directory, timeout: .seconds(options.seconds) + PerfLimits.answer)
    }

    func run() throws -> GoalReport {
        try members.startAll()
        try measureRates()
        try measureLatency()
        try measureCatchUp()
        try measureSnapshots()
        return report
    }

    // MARK: - Parts

    private func measureRates() throws {
        var inMemory: [UInt64] = []
        var durable: [UInt64] = []
        for _ in 0..<Self.rounds {
            inMemory.append(try rate(of: .pipelineInMemory))
            durable.append(try rate(of: .pipeline))
        }
        report.add("pipelined, updates a second", durable.median)
        report.add("pipelined in memory, updates a second", inMemory.median)
        report.goals.append(Goal("rate / in memory", durable.median, to: inMemory.median, atLeast: 0.33))
    }

    private func rate(of step: DurableStep) throws -> UInt64 {
        let figures = try perform(step)
        return UInt64(Double(figures["calls"].reduce(0, +)) * 1e9 / Double(figures["nanoseconds"].reduce(1, max)))
    }

    private func measureLatency() throws {
        var writes: [SteppedMembers.Figures] = []
        var calls: [SteppedMembers.Figures] = []
        for _ in 0..<Self.rounds {
            writes += try perform(.writeToDisk)
            calls += try perform(.callOneByOne, onFirst: 1)
        }
        report.add("one at a time, p50 ns", calls["p50"].median)
        report.add("one at a time, p99 ns", calls["p99"].median)
        report.add("a synced write of 4 KB in three processes, p50 ns", writes["p50"].median)
        report.goals.append(Goal("p50 / a synced write", calls["p50"].median, to: writes["p50"].median, atMost: 2.5))
    }

    private func measureCatchUp() throws {
        // The member then replays exactly the updates that it missed.
        try perform(.takeSnapshot)
        members.killLast()
        let missed = try perform(.makeMissed, onFirst: 1)["calls"][0]
        try members.startNext()
        let last = members.names.count - 1
        let start = try members.figures(of: last)
        let total = start["total", default: 0]
        guard total == answered else {
            throw members.failure(
                "\(answered.grouped) updates were answered, and the member that came back has \(total.grouped).")
        }
        var transfer = try members.logFields(of: last, in: "a log has caught up")
        var load = try members.logFields(of: last, in: "a durable group is loaded")
        let catchUp = start["nanoseconds", default: 0]
        let replayRate = load.take("replayed") * 1_000_000 / max(1, load.take("microseconds"))
        report.add("a returning member, updates missed", missed)
        report.add("a returning member, entries sent to it", transfer.take("entries"))
        report.add("a returning member, ns to its first answer", catchUp)
        report.add("replay, updates a second", replayRate)
        report.goals += [
            Goal("seconds from the join to the first answer", catchUp, to: 1_000_000_000, atMost: 1),
            Goal("millions of updates replayed in a second", replayRate, to: 1_000_000, atLeast: 2),
        ]
    }

    private func measureSnapshots() throws {
        try perform(.hostLarge)
        let rounds = try (0..<Self.rounds).flatMap { _ in try perform(.callDuringSnapshot, onFirst: 1) }
        let longest = rounds["during"].median
        let copy = rounds["copy"].median
        report.add("longest update during a snapshot, median round, ns", longest)
        report.add("longest update during a snapshot, worst round, ns", rounds["during"].reduce(0, max))
        report.add("longest update without a snapshot, ns", rounds["without"].median)
        report.add("Swift's copy of \(options.megabytes) MiB, ns", copy)
        report.goals.append(Goal("longest update during a snapshot / Swift's copy", longest, to: copy, atMost: 1))
    }

    @discardableResult
    private func perform(_ step: DurableStep, onFirst count: Int? = nil) throws -> [SteppedMembers.Figures] {
        let all = try members.perform(step, onFirst: count)
        if step != .pipelineInMemory { answered += all["calls"].reduce(0, +) }
        return all
    }
}
