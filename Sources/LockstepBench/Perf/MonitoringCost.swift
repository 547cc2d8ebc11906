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

    /// Measures the scrapes of a node with a histogram in every group, less the time that the process uses while idle.
    private static func measureScrapes(of node: Node) async throws -> [(String, Double, Int)] {
        var counters: [CallCounter.Handle] = []
        for number in 0..<groups {
            counters.append(try await node.host(GroupID("group-\(number)")) { CallCounter(actorSystem: $0) })
        }
        try await node.scrape("/metrics")
        for counter in counters { _ = try await counter.add(1, 2, 3) }
        let idle = try await processorMilliseconds {}
        var costs: [(String, Double, Int)] = []
        for path in ["/metrics", "/status.json"] {
            var bytes = 0
            let milliseconds = try await processorMilliseconds { bytes = try await node.scrape(path) }
            costs.append((path, milliseconds - idle, bytes))
        }
        return costs
    }

    /// Returns the mean processor time of the process for a pause and `work`. The first round warms up.
    private static func processorMilliseconds(of work: () async throws -> Void) async throws -> Double {
        var start = Moment.now
        for round in 0...scrapes {
            // Readers within 200 ms would share a report.
            try await Task.sleep(for: .milliseconds(250))
            try await work()
            if round == 0 { start = .now }
        }
        return Double(Moment.now.processorNanoseconds - start.processorNanoseconds) / 1e6 / Double(scrapes)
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
    /// Reads a path of this node's monitoring port, and returns the size of the answer with its head.
    @discardableResult
    func scrape(_ path: String) async throws -> Int {
        guard let monitoringAddress else { throw ProgramFailure("The node has no monitoring port.") }
        return try await monitoringAddress.ask("GET \(path) HTTP/1.0\r\n\r\n", into: 0) { $0 += $1.count }
    }
}

extension NodeAddress {
    /// Sends a request, and combines the pieces that arrive until the connection ends.
    func ask<Answer: Sendable>(
        _ request: String, into empty: Answer, _ add: @escaping @Sendable (inout Answer, ArraySlice<UInt8>) -> Void
    ) async throws -> Answer {
        try await withCheckedThrowingContinuation { done in
            DispatchQueue(label: "scrape").async {
                var answer = empty
                done.resume(with: Result { try read(request) { add(&answer, $0) } }.map { answer })
            }
        }
    }

    /// Reads through one small buffer, so that the reader adds little to the processor time of the node's process.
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
