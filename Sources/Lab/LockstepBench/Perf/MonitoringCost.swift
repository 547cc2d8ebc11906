import LockstepMonitoring
import ArgumentParser
import Dispatch
import Glibc
import Lockstep
import LockstepConsole
import LockstepFleet
import LockstepTesting

/// The use of the members' monitoring ports during a measurement.
enum MonitoringUse: String, ExpressibleByArgument, CaseIterable {
    case off, unread, scraped

    var settings: Monitoring? { self == .off ? nil : Monitoring(listen: "127.0.0.1:0") }
}

/// Compares a multicast with and without monitoring, and measures the processor time of a scrape.
struct MonitoringCost: PrintableReport {
    private static let (groups, scrapes) = (1000, 10)

    private struct Scrape {
        let path: String
        /// The number of groups that run an update between two scrapes.
        let busyGroups: Int
        let milliseconds: Double
        let bytes: Int
    }

    private var reports: [MonitoringUse: [MulticastReport]] = [:]
    private var scrapeCosts: [Scrape] = []

    init(_ setup: MulticastSetup) async throws {
        // Forwards and backwards, so that a machine that becomes slower changes all alike.
        for use in MonitoringUse.allCases + MonitoringUse.allCases.reversed() {
            let messages = try setup.measureHere(adding: ["--monitoring", use.rawValue])
            reports[use, default: []].append(try MulticastReport(setup, messages))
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

    var text: String {
        let uses = MonitoringUse.allCases.map { use in
            let runs = reports[use, default: []]
            let rates = runs.map { $0.messagesPerSecond.fixed(0) }.joined(separator: " and ")
            let times = runs.map { (Double($0.latency.p50) / 1000).fixed(1) }.joined(separator: " and ")
            return "monitoring \(use.rawValue.rightPadded(to: 8)) \(rates) messages a second, p50 \(times) µs\n"
        }
        let costs = scrapeCosts.map {
            "\($0.path) of \(Self.groups) groups, \($0.busyGroups) of them busy: \($0.milliseconds.fixed(1)) ms of processor time, \($0.bytes) bytes\n"
        }
        return (uses + costs).joined()
    }

    var json: JSONObject {
        func runs(_ use: MonitoringUse) -> [JSONObject] { reports[use, default: []].map(\.json) }
        let costs = scrapeCosts.map {
            [
                "path": $0.path, "cpuMilliseconds": $0.milliseconds,
                "busyGroups": $0.busyGroups, "bytes": $0.bytes,
            ] as JSONObject
        }
        return ["off": runs(.off), "unread": runs(.unread), "scraped": runs(.scraped), "scrapes": costs]
    }
}

extension Node {
    /// Reads a path of this node's monitoring port. Returns the size of the answer with its head, and the reader's processor time.
    @discardableResult
    func scrape(_ path: String) async throws -> (bytes: Int, readerNanoseconds: Int64) {
        guard let monitoringAddress else { throw ProgramFailure("The node has no monitoring port.") }
        let result = try await monitoringAddress.ask("GET \(path) HTTP/1.0\r\n\r\n", into: 0) { $0 += $1.count }
        return (result.answer, result.nanoseconds)
    }
}

extension NodeAddress {
    /// Sends a request, and combines the pieces that arrive until the connection ends. Also returns the processor time of that.
    func ask<Answer: Sendable>(
        _ request: String, into empty: Answer, _ add: @escaping @Sendable (inout Answer, ArraySlice<UInt8>) -> Void
    ) async throws -> (answer: Answer, nanoseconds: Int64) {
        try await withCheckedThrowingContinuation { done in
            DispatchQueue(label: "scrape").async {
                var answer = empty
                let start = threadNanoseconds()
                let result = Result { try read(request) { add(&answer, $0) } }
                done.resume(with: result.map { (answer, threadNanoseconds() - start) })
            }
        }
    }

    private func read(_ request: String, _ take: (ArraySlice<UInt8>) -> Void) throws {
        let socket = try PlainSocket.connected(to: self)
        try Array(request.utf8).withUnsafeBytes { try socket.send($0) }
        var piece = [UInt8](repeating: 0, count: 1 << 16)
        var count = piece.count
        while count == piece.count {
            count = try piece.withUnsafeMutableBytes { try socket.receive(into: $0) }
            take(piece[..<count])
        }
    }
}

/// Returns the processor time that the calling thread has used.
private func threadNanoseconds() -> Int64 {
    var time = timespec()
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
    return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
}
