import ArgumentParser
import Dispatch
import Glibc
import Lockstep
import LockstepConsole
import LockstepCoreTesting
import LockstepMonitoring
import LockstepProcessCluster

/// The use of the members' monitoring ports during a measurement.
enum MonitoringUse: String, ExpressibleByArgument, CaseIterable {
    case off, unread, scraped

    var settings: Monitoring? { self == .off ? nil : Monitoring(listen: "127.0.0.1:0") }
}

/// Compares a multicast with and without monitoring, and measures the processor time of a scrape.
struct MonitoringCost {
    private static let groups = 1000
    /// The scrapes of one kind whose times are averaged.
    private static let scrapes = 10

    private struct Scrape {
        let path: String
        /// The number of groups that run an update between two scrapes.
        let busyGroups: Int
        let milliseconds: Double
        let bytes: Int
    }

    private var runs: [MonitoringUse: [MulticastFigures]] = [:]
    private var scrapeCosts: [Scrape] = []

    init(_ setup: MulticastSetup) async throws {
        // Forwards and backwards, so that a machine that becomes slower changes all alike.
        for use in MonitoringUse.allCases + MonitoringUse.allCases.reversed() {
            let found = try setup.measureHere(adding: ["--monitoring", use.rawValue])
            runs[use, default: []].append(try MulticastFigures(setup, found))
        }
        scrapeCosts = try await withCluster(of: 1, configure: Self.configure) {
            try await Self.measureScrapes(of: $0[0])
        }
    }

    private static func configure(_ configuration: inout NodeConfiguration) {
        configuration.monitoring = MonitoringUse.scraped.settings
        configuration.ringBytes = PerfLimits.idleRingBytes
    }

    /// Measures the scrapes of a node with a histogram in every group: the time of the process, less that of the reader.
    private static func measureScrapes(of node: Node) async throws -> [Scrape] {
        var counters: [CallCounter.Handle] = []
        for number in 0..<groups {
            counters.append(try await node.host(GroupID("group-\(number)")) { CallCounter(actorSystem: $0) })
        }
        try await node.scrape("/metrics")
        for counter in counters { _ = try await counter.add(1, 2, 3) }
        var costs: [Scrape] = []
        for (path, busyGroups) in [("/metrics", groups / 10), ("/metrics", groups), ("/status.json", groups / 10)] {
            var bytes = try await node.scrape(path).bytes
            var nanoseconds = Int64(0)
            for _ in 0..<scrapes {
                for counter in counters.prefix(busyGroups) { _ = try await counter.add(1, 2, 3) }
                try await Task.sleep(for: .seconds(1))
                let start = Moment.now
                let answer = try await node.scrape(path)
                // The time of another thread counts once that thread has gone to sleep.
                try await Task.sleep(for: .milliseconds(10))
                nanoseconds += Moment.now.processorNanoseconds - start.processorNanoseconds - answer.readerNanoseconds
                bytes = answer.bytes
            }
            let milliseconds = Double(nanoseconds) / 1e6 / Double(scrapes)
            costs.append(Scrape(path: path, busyGroups: busyGroups, milliseconds: milliseconds, bytes: bytes))
        }
        return costs
    }

    var report: GoalReport {
        var rows: [GoalReport.Table.Row] = []
        var fields: [String: any Encodable] = [:]
        for use in MonitoringUse.allCases {
            let runs = runs[use, default: []]
            let rates = runs.map { $0.messagesPerSecond.fixed(0) }.joined(separator: " and ")
            let times = runs.map { (Double($0.latency.p50) / 1000).fixed(1) }.joined(separator: " and ")
            rows.append(("monitoring \(use.rawValue)", "\(rates) messages a second, p50 \(times) µs"))
            fields[use.rawValue] = runs.map(\.report.json)
        }
        for cost in scrapeCosts {
            let name = "\(cost.path) of \(Self.groups) groups, \(cost.busyGroups) of them busy"
            rows.append((name, "\(cost.milliseconds.fixed(1)) ms of processor time, \(cost.bytes) bytes"))
        }
        fields["scrapes"] = scrapeCosts.map { cost -> JSONObject in
            [
                "path": cost.path, "cpuMilliseconds": cost.milliseconds, "busyGroups": cost.busyGroups,
                "bytes": cost.bytes,
            ]
        }
        return GoalReport("The cost of monitoring.", rows: rows, fields: fields)
    }
}

extension Node {
    /// Reads a path of this node's monitoring port. Returns the size of the answer with its head, and the reader's processor time.
    @discardableResult
    func scrape(_ path: String) async throws -> (bytes: Int, readerNanoseconds: Int64) {
        guard let monitoringAddress else { throw ProgramFailure("The node has no monitoring port.") }
        // A thread of its own, whose processor time is the reader's alone.
        return try await withCheckedThrowingContinuation { done in
            DispatchQueue(label: "scrape").async {
                let start = threadNanoseconds()
                let bytes = Result { try countAnswer(to: "GET \(path) HTTP/1.0\r\n\r\n", at: monitoringAddress) }
                done.resume(with: bytes.map { ($0, threadNanoseconds() - start) })
            }
        }
    }
}

/// Sends a request, and returns the number of bytes that arrive until the connection ends.
private func countAnswer(to request: String, at address: NodeAddress) throws -> Int {
    let socket = try PlainSocket.connected(to: address)
    try Array(request.utf8).withUnsafeBytes { try socket.send($0) }
    var piece = [UInt8](repeating: 0, count: 1 << 16)
    var total = 0
    while true {
        let count = try piece.withUnsafeMutableBytes { try socket.receive(into: $0) }
        total += count
        if count < piece.count { return total }
    }
}

/// Returns the processor time that the calling thread has used.
private func threadNanoseconds() -> Int64 {
    var time = timespec()
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
    return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
}
