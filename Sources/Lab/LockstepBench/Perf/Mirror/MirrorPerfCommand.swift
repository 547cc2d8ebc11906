import ArgumentParser
import DequeModule
import Lockstep
import LockstepConsole
import LockstepSettings
import LockstepTesting

/// Measures a cluster with and without a mirror. `mirror.py` builds the regions, and takes the figures.
struct MirrorPerfCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "mirror", abstract: "Measure what a mirror costs its cluster, and how far it is behind.",
        discussion: """
            Three members run in one network namespace, and the mirror and its witness in another, with a round trip of 80 ms. That needs \
            root, the command 'lockstep', and the packages iproute2, vde-switch and vde-wirefilter.
            """)

    @Option(help: "The seconds of each measurement.")
    var seconds = 5.0

    @Option(
        help:
            "The folder for the mirror's directory. It should not be on the members' disk, as it would not be in another region."
    )
    var mirrorFolder = "/dev/shm"

    @OptionGroup var output: ReportOutput

    func validate() throws { try ValidationError.check(seconds: seconds) }

    func run() async throws {
        var report = try await GoalReport.measure(
            with: "python3", script: PackageResources.mirror_py,
            [
                try ExecutableFolder.path(of: "lockstep"), try ExecutableFolder.path(of: "lockstep-lab"), "\(seconds)",
                mirrorFolder,
            ],
            within: PerfLimits.answer * 5 + .seconds(seconds * 20))
        report.goals = [
            Goal(
                "median latency with a mirror / without", report["paced, mirror, latency ns"],
                to: report["paced, alone, latency ns"], atMost: 1.15),
            Goal(
                "longest lag at 10,000 a second, in ms", report["paced, mirror, longest lag ns"], to: 1_000_000,
                atMost: 200),
            Goal(
                "lag at the end of the highest rate, in ms", report["flood, mirror, last lag ns"], to: 1_000_000,
                atMost: 1000),
        ]
        try output.write(report)
    }
}

/// One member of the measurement, which takes its configuration from the settings.
struct MirrorMember: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "mirror-member", abstract: "Be a member of a measurement. Started by 'lockstep-lab perf mirror'.",
        shouldDisplay: false)

    @Option(help: "The seconds for which this member makes calls at each rate; 0 for none.")
    var seconds = 0.0

    func run() async throws {
        let node = try await Node.join(NodeSettings().configuration())
        let counter = try await node.host("counter", options: GroupOptions(durability: .everyMember)) {
            CallCounter(actorSystem: $0)
        }
        guard seconds > 0 else { return try await node.run() }
        _ = try await counter.add(0, 1, 2)
        repeat { try await Task.sleep(for: .seconds(1)) } while try await node.status.mirror?.lagSeconds ?? 0 > 0.5
        try await measure("paced", on: node) { try await pace(counter, until: $0) }
        try await measure("flood", on: node) { try await flood(counter, until: $0) }
    }

    /// Prints the figures of a load, and of the mirror's lag meanwhile.
    private func measure(_ name: String, on node: Node, _ load: (_ end: Int64) async throws -> [String: Int64])
        async throws
    {
        let sampling = Task {
            var lags: [Int64] = []
            while (try? await Task.sleep(for: .milliseconds(100))) != nil {
                if let mirror = try? await node.status.mirror { lags.append(Int64(mirror.lagSeconds * 1e9)) }
            }
            return lags
        }
        var figures = try await load(Duration.seconds(seconds).deadline)
        sampling.cancel()
        if case let lags = await sampling.value, !lags.isEmpty {
            figures["median lag ns"] = lags.sorted()[lags.count / 2]
            figures["longest lag ns"] = lags.max()
            figures["last lag ns"] = lags.last
        }
        for (figure, value) in figures.sorted(by: <) { Terminal.writeLine("\(name)\t\(figure)\t\(value)") }
    }

    /// Makes 10,000 updates a second, whatever their latency is.
    private func pace(_ counter: CallCounter.Handle, until end: Int64) async throws -> [String: Int64] {
        var timings = [Task<Int64, any Error>]()
        var count = Int64(0)
        let start = now()
        while case let time = now(), time < end {
            while count < (time - start) / 100_000 {
                let call = try await counter.pipeline.add(Int(count), 1, 2)
                if count.isMultiple(of: 25) {
                    timings.append(
                        Task {
                            _ = try await call.value; return now() - time
                        })
                }
                count += 1
            }
            try await Task.sleep(for: .milliseconds(1))
        }
        var times: [Int64] = []
        for timing in timings { times.append(try await timing.value) }
        return ["latency ns": times.sorted().dropFirst(times.count / 2).first ?? 0]
    }

    private func flood(_ counter: CallCounter.Handle, until end: Int64) async throws -> [String: Int64] {
        var calls = Deque([try await counter.pipeline.add(0, 1, 2)])
        var count = 0
        while now() < end {
            calls.append(try await counter.pipeline.add(count, 1, 2))
            if calls.count > 8192 { _ = try await calls.removeFirst().value }
            count += 1
        }
        for call in calls { _ = try await call.value }
        return ["updates a second": Int64(Double(count) / seconds)]
    }
}
