import Foundation
import LockstepConsole
import LockstepFleet
import LockstepTesting

/// Leads three member processes through the steps of `lockstep-lab perf durable`.
final class DurableMeasurement {
    private struct Member {
        let process: ChildProcess
        /// The last lines that no wait has taken.
        var lines: [String] = []
    }

    private let options: DurableCommand
    private let folder: TemporaryFolder
    private let cluster = "perf-\(getpid())-\(String(UInt16.random(in: 4096...UInt16.max), radix: 16))"
    private var members: [Member] = []
    private var report = DurableReport()
    /// The answered updates of the durable group.
    private var answered: UInt64 = 0

    private static let names = PerfCluster.names(count: 3)
    private static let rounds = 5
    private static let linesMax = 64

    init(_ options: DurableCommand) throws {
        self.options = options
        folder = try TemporaryFolder(in: options.directory)
    }

    func run() throws -> DurableReport {
        defer { ChildProcess.end(members.map(\.process), grace: .zero) }
        for _ in Self.names { try startNext() }
        for member in members.indices { _ = try figures(of: member) }
        try measureRates()
        try measureLatency()
        try measureCatchUp()
        try measureSnapshots()
        return report
    }

    // MARK: - Parts

    private func measureRates() throws {
        let rounds = try (0..<Self.rounds).map { _ in try (rate(of: .pipelineInMemory), rate(of: .pipeline)) }
        (report.memoryRate, report.rate) = (rounds.map(\.0).median, rounds.map(\.1).median)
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
        let victim = members.removeLast().process
        victim.kill()
        victim.waitForExit()
        report.missed = try perform(.makeMissed, onFirst: 1)["calls"][0]
        try startNext()
        let last = members.count - 1
        var start = try figures(of: last)
        let total = start.take("total")
        guard total == answered else {
            throw failure(
                "\(answered.grouped) updates were answered, and the member that came back has \(total.grouped).")
        }
        var transfer = try figures(of: last, in: "a log has caught up")
        var load = try figures(of: last, in: "a durable group is loaded")
        (report.catchUp, report.transferred) = (start.take("nanoseconds"), transfer.take("entries"))
        report.replayRate = load.take("replayed") * 1_000_000 / max(1, load.take("microseconds"))
    }

    private func measureSnapshots() throws {
        try perform(.hostLarge)
        let rounds = try (0..<Self.rounds).flatMap { _ in try perform(.callDuringSnapshot, onFirst: 1) }
        (report.megabytes, report.copy) = (UInt64(options.megabytes), rounds["copy"].median)
        (report.duringSnapshot, report.withoutSnapshot) = (rounds["during"].median, rounds["without"].median)
        report.duringAnySnapshot = rounds["during"].reduce(0, max)
    }

    // MARK: - Members

    private func startNext() throws {
        let words = MemberArguments.words([
            "cluster": cluster, "name": Self.names[members.count], "expecting": "\(Self.names.count)",
            "parent": "\(getpid())", "failure-timeout": "5000", "folder": folder.path, "seconds": "\(options.seconds)",
            "missed": "\(options.missed)", "megabytes": "\(options.megabytes)",
        ])
        members.append(Member(process: try ChildProcess("/proc/self/exe", ["perf", DurableMember.name] + words)))
    }

    /// Lets members perform a step at the same time, and returns the figures of each.
    @discardableResult
    private func perform(_ step: DurableStep, onFirst count: Int = names.count) throws -> [MessageFields] {
        try step.rawValue.write(toFile: DurableStep.file(in: folder.path), atomically: false, encoding: .utf8)
        for member in members.prefix(count) { member.process.signal(SIGUSR1) }
        let all = try (0..<count).map { try figures(of: $0) }
        if step != .pipelineInMemory { answered += all["calls"].reduce(0, +) }
        return all
    }

    /// Waits for a member's line that contains a text, and returns its `name=value` words.
    private func figures(of member: Int, in text: String = DurableStep.mark) throws -> MessageFields {
        let deadline = ContinuousClock.now + .seconds(options.seconds) + PerfLimits.answer
        while true {
            if let index = members[member].lines.lastIndex(where: { $0.contains(text) }) {
                return MessageFields(members[member].lines.remove(at: index).split(separator: " "))
            }
            if let signal = Interruption.signal { throw ProgramExit(signal: signal) }
            if members.contains(where: \.process.isAtEnd) { throw failure("A member has ended too early.") }
            guard .now < deadline else { throw failure("\(Self.names[member]) did not write \"\(text)\" in time.") }
            ChildProcess.wait(for: members.map(\.process), upTo: .milliseconds(100))
            for (index, member) in members.enumerated() {
                members[index].lines = (member.lines + member.process.newLines()).suffix(Self.linesMax)
            }
        }
    }

    private func failure(_ sentence: String) -> ProgramFailure {
        let lines = zip(Self.names, members).flatMap { name, member in
            ["\(name) \(member.process.status?.description ?? "runs")"] + member.lines.map { "    \($0)" }
        }
        return ProgramFailure(([sentence] + lines).joined(separator: "\n    "))
    }
}

extension [MessageFields] {
    /// The value of one field in each line.
    fileprivate subscript(name: Substring) -> [UInt64] {
        map { line in
            var line = line
            return line.take(name)
        }
    }
}

extension [UInt64] {
    fileprivate var median: UInt64 { sorted()[count / 2] }
}
