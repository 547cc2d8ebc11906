import ArgumentParser
import Dispatch
import Lockstep
import LockstepFleet
import LockstepTesting

/// The use of the members' monitoring ports during a measurement.
enum MonitoringUse: String, ExpressibleByArgument, CaseIterable {
    case off, unread, scraped

    var settings: Monitoring? { self == .off ? nil : Monitoring(listen: "127.0.0.1:0") }
}

/// Compares a multicast with and without monitoring, and measures the processor time of a scrape.
struct MonitoringCost {
    private static let (groups, scrapes) = (1000, 8)

    private var reports: [MonitoringUse: [MulticastReport]] = [:]
    private var scrapeCosts: [(path: String, milliseconds: Double, bytes: Int)] = []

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

    /// Measures the whole process, including the reader, with a histogram in every group.
    private static func measureScrapes(of node: Node) async throws -> [(String, Double, Int)] {
        var counters: [CallCounter.Handle] = []
        for number in 0..<groups {
            counters.append(try await node.host(GroupID("group-\(number)")) { CallCounter(actorSystem: $0) })
        }
        _ = try await node.get("/metrics")
        for counter in counters { _ = try await counter.add(1, 2, 3) }
        var costs: [(String, Double, Int)] = []
        for path in ["/metrics", "/status.json"] {
            var (start, bytes) = (Moment.now, 0)
            for scrape in 0...scrapes {
                // Readers within 200 ms would share a report.
                try await Task.sleep(for: .milliseconds(250))
                bytes = try await node.get(path).utf8.count
                if scrape == 0 { start = .now }
            }
            let nanoseconds = Moment.now.processorNanoseconds - start.processorNanoseconds
            costs.append((path, Double(nanoseconds) / 1e6 / Double(scrapes), bytes))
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
            "\($0.path) of \(Self.groups) groups: \($0.milliseconds.fixed(1)) ms of processor time, \($0.bytes) bytes\n"
        }
        return (uses + costs).joined()
    }

    var json: JSONText {
        func runs(_ use: MonitoringUse) -> JSONText { .list(reports[use, default: []].map(\.json)) }
        let costs = scrapeCosts.map {
            JSONText.object([
                "path": .text($0.path), "cpuMilliseconds": .number($0.milliseconds, digits: 2),
                "bytes": .integer(UInt64($0.bytes)),
            ])
        }
        return .object(["off": runs(.off), "unread": runs(.unread), "scraped": runs(.scraped), "scrapes": .list(costs)])
    }
}

extension Node {
    /// Returns the answer of this node's monitoring port, with its head.
    func get(_ path: String) async throws -> String {
        guard let monitoringAddress else { throw ProgramFailure("The node has no monitoring port.") }
        return try await monitoringAddress.answer(to: "GET \(path) HTTP/1.0\r\n\r\n")
    }
}

extension NodeAddress {
    /// Sends a request, and returns all that arrives until the connection ends.
    func answer(to request: String) async throws -> String {
        try await withCheckedThrowingContinuation { done in
            DispatchQueue(label: "scrape").async { done.resume(with: Result { try waitForAnswer(to: request) }) }
        }
    }

    private func waitForAnswer(to request: String) throws -> String {
        let socket = try PlainSocket.connected(to: self)
        try Array(request.utf8).withUnsafeBytes { try socket.send($0) }
        return try String(unsafeUninitializedCapacity: 1 << 24) {
            try socket.receive(into: UnsafeMutableRawBufferPointer($0))
        }
    }
}
