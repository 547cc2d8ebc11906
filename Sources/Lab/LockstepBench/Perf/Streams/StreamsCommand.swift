import ArgumentParser
import Foundation
import Lockstep
import LockstepConsole
import LockstepFleet

/// Measures streams from Swift and through the Kafka port, beside NATS JetStream.
struct StreamsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "streams", abstract: "Measure the latency and the durable rate of streams beside NATS JetStream.",
        discussion: """
            Records have 100 bytes, and each system has three replicas that talk by TCP. The latency is that from a producer to a \
            consumer in memory, one record at a time. The rate is that of durable records, \
            of which 256 are on their way, each in a request of its own.
            """)

    @Option(
        help: ArgumentHelp(
            "The program nats-server, 2.10 or later. Without it, only Lockstep is measured.", valueName: "path"))
    var peer: String?

    @Option(help: "The seconds of each measurement.")
    var seconds = 3.0

    @Option(help: ArgumentHelp("The folder in which the servers keep their data.", valueName: "path"))
    var directory: String?

    @Option(help: ArgumentHelp("The SVG file for a plot of the latencies.", valueName: "path"))
    var plot: String?

    @OptionGroup var output: ReportOutput

    private struct Measured {
        let name: String
        /// The percentiles in nanoseconds.
        let latency: [UInt64]
        let rate: UInt64
    }

    func validate() throws { try ValidationError.check(seconds: seconds) }

    func run() throws {
        Interruption.watch()
        let ours = try measureLockstep()
        let theirs = try peer.map(measureJetStream)
        var report = GoalReport()
        for system in ours + [theirs].compactMap(\.self) {
            for rank in [50, 99] { report.add("\(system.name), p\(rank) in ns", system.latency[rank]) }
            report.add("\(system.name), durable records a second", system.rate)
        }
        // Only the Kafka port has clients, as JetStream has. Swift members save the way to a server and back.
        if let theirs, let port = ours.last {
            for rank in [50, 99] {
                report.goals.append(
                    Goal("p\(rank), \(port.name) / JetStream", port.latency[rank], to: theirs.latency[rank], atMost: 1))
            }
            report.goals.append(Goal("durable rate, \(port.name) / JetStream", port.rate, to: theirs.rate, atLeast: 5))
        }
        if let plot {
            try Self.drawing(of: ours + [theirs].compactMap(\.self)).write(
                toFile: plot, atomically: true, encoding: .utf8)
        }
        try output.write(report)
    }

    private func measureLockstep() throws -> [Measured] {
        let seed = "127.0.0.1:\(try PlainSocket.listening().port())"
        let members = try SteppedMembers(
            StreamsMember.name, ["milliseconds": "\(Int(seconds * 1000) + 1)", "fabric": "tcp", "seed": seed],
            in: directory,
            patience: PerfLimits.answer + .seconds(seconds))
        let ports = try members.startAll()
        _ = try members.perform(StreamsStep.follow, on: 1..<2)
        try members.perform(StreamsStep.produce, onFirst: 1)
        let collected = try members.perform(StreamsStep.collect, on: 1..<2)
        let quick = ports["quick"].map { NodeAddress("127.0.0.1", port: Int($0)) }
        let durable = ports["durable"].map { NodeAddress("127.0.0.1", port: Int($0)) }
        let latency = try KafkaLoad(producingAt: quick[0], consumingAt: quick[1]).measureLatency(seconds: seconds)
        let rate = try KafkaLoad(producingAt: durable[0], consumingAt: durable[1]).measureRate(seconds: seconds)
        return [
            Measured(
                name: "Swift members", latency: (0..<100).map { collected["q\($0)"][0] },
                rate: try members.perform(StreamsStep.pipeline, onFirst: 1)["rate"][0]),
            Measured(name: "Kafka port", latency: latency, rate: rate),
        ]
    }

    private func measureJetStream(_ program: String) throws -> Measured {
        let servers = try Servers.jetStream(program, in: directory)
        defer { withExtendedLifetime(servers) {} }
        return Measured(
            name: "JetStream", latency: try JetStreamLoad(servers, storage: "memory").measureLatency(seconds: seconds),
            rate: try JetStreamLoad(servers, storage: "file").measureRate(seconds: seconds))
    }

    /// Returns the cumulative distributions of the latencies, from 1 µs to 10 ms on a logarithmic axis.
    private static func drawing(of systems: [Measured]) -> String {
        let x = { (nanoseconds: UInt64) in 60 + Int(140 * min(4, max(0, log10(Double(max(1, nanoseconds)) / 1000)))) }
        let y = { (percent: Int) in 290 - percent * 5 / 2 }
        let times = ["1 µs", "10 µs", "100 µs", "1 ms", "10 ms"].enumerated().map { index, label in
            ##"<path d="M\##(60 + 140 * index) 40v250" stroke="#ddd"/><text x="\##(60 + 140 * index)" y="310" text-anchor="middle">\##(label)</text>"##
        }
        let shares = [0, 50, 100].map {
            ##"<path d="M60 \##(y($0))h560" stroke="#ddd"/><text x="52" y="\##(y($0) + 4)" text-anchor="end">\##($0) %</text>"##
        }
        let curves = zip(systems, ["#0072b2", "#009e73", "#d55e00"]).enumerated().map { index, curve in
            let points = curve.0.latency.enumerated().map { "\(x($1)),\(y($0))" }.joined(separator: " ")
            return #"<polyline points="\#(points)" fill="none" stroke="\#(curve.1)" stroke-width="2"/>"#
                + #"<text x="70" y="\#(62 + 18 * index)" fill="\#(curve.1)">\#(curve.0.name)</text>"#
        }
        let head = [
            #"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 650 330" font-family="sans-serif" font-size="13">"#,
            #"<rect width="650" height="330" fill="white"/><text x="60" y="24">The share of records that reach the consumer within a time</text>"#,
        ]
        return [head, times, shares, curves, ["</svg>\n"]].joined().joined(separator: "\n")
    }
}
