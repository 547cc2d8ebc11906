import LockstepConsole
import LockstepFleet

/// Leads three member processes through the steps of `lockstep-lab perf durable`.
final class DurableMeasurement {
    private let options: DurableCommand
    private let members: SteppedMembers
    private var report = DurableReport()
    /// The answered updates of the durable group.
    private var answered: UInt64 = 0

    private static let rounds = 5

    init(_ options: DurableCommand) throws {
        self.options = options
        members = try SteppedMembers(
            DurableMember.name,
            ["seconds": "\(options.seconds)", "missed": "\(options.missed)", "megabytes": "\(options.megabytes)"],
            in: options.directory, patience: .seconds(options.seconds) + PerfLimits.answer)
    }

    func run() throws -> DurableReport {
        try members.startAll()
        try measureRates()
        try measureLatency()
        try measureCatchUp()
        try measureSnapshots()
        return report
    }

    // MARK: - Parts

    private func measureRates() throws {
        let rounds = try (0..<Self.rounds).map { _ in try (rate(of: .pipelineInMemory), rate(of: .pipeline)) }
        report.memoryRate = rounds.map(\.0).median
        report.rate = rounds.map(\.1).median
    }

    private func rate(of step: DurableStep) throws -> UInt64 {
        let figures = try perform(step)
        return UInt64(Double(figures["calls"].reduce(0, +)) * 1e9 / Double(figures["nanoseconds"].reduce(1, max)))
    }

    private func measureLatency() throws {
        var (writes, calls): ([MessageFields], [MessageFields]) = ([], [])
        for _ in 0..<Self.rounds {
            writes += try perform(.writeToDisk)
            calls += try perform(.callOneByOne, onFirst: 1)
        }
        (report.write, report.p50, report.p99) = (writes["p50"].median, calls["p50"].median, calls["p99"].median)
    }

    private func measureCatchUp() throws {
        // The member then replays exactly the updates that it missed.
        try perform(.takeSnapshot)
        members.killLast()
        report.missed = try perform(.makeMissed, onFirst: 1)["calls"][0]
        try members.startNext()
        let last = members.names.count - 1
        var start = try members.figures(of: last)
        let total = start.take("total")
        guard total == answered else {
            throw members.failure(
                "\(answered.grouped) updates were answered, and the member that came back has \(total.grouped).")
        }
        var transfer = try members.figures(of: last, in: "a log has caught up")
        var load = try members.figures(of: last, in: "a durable group is loaded")
        report.catchUp = start.take("nanoseconds")
        report.transferred = transfer.take("entries")
        report.replayRate = load.take("replayed") * 1_000_000 / max(1, load.take("microseconds"))
    }

    private func measureSnapshots() throws {
        try perform(.hostLarge)
        let rounds = try (0..<Self.rounds).flatMap { _ in try perform(.callDuringSnapshot, onFirst: 1) }
        report.megabytes = UInt64(options.megabytes)
        report.copy = rounds["copy"].median
        report.duringSnapshot = rounds["during"].median
        report.withoutSnapshot = rounds["without"].median
        report.duringAnySnapshot = rounds["during"].reduce(0, max)
    }

    @discardableResult
    private func perform(_ step: DurableStep, onFirst count: Int? = nil) throws -> [MessageFields] {
        let all = try members.perform(step, onFirst: count)
        if step != .pipelineInMemory { answered += all["calls"].reduce(0, +) }
        return all
    }
}

extension [UInt64] {
    var median: UInt64 { sorted()[count / 2] }
}
