import ArgumentParser
import DequeModule
import Lockstep
import LockstepConsole
import LockstepProcessCluster
import LockstepSettings

/// One member of the cluster that `Benchmarks/run mirror` measures. The member takes its configuration from the settings.
struct MirrorMember: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "mirror-member", abstract: "Be a member of a measurement. Started by 'Benchmarks/run mirror'.",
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

    /// Prints the figures of a load, and of the mirror's lag meanwhile, as one line of JSON.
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
        var report = GoalReport()
        for (figure, value) in figures.sorted(by: <) { report.add("\(name), \(figure)", UInt64(clamping: value)) }
        Terminal.writeLine(try report.json.line())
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
                            _ = try await call.value
                            return now() - time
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
