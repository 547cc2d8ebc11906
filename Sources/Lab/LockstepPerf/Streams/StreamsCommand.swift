import ArgumentParser
import Glibc
import Lockstep
import LockstepConsole
import LockstepProcessCluster

/// Measures streams through their Swift interface.
struct StreamsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "streams", abstract: "Measure the latency and the durable rate of streams.",
        discussion: """
            Records have 100 bytes, and three replicas talk by TCP. The latency is that from a producer to a consumer in memory, \
            one record at a time. The rate is that of durable records, of which 256 are on their way, each in a call of its own.

            'Benchmarks/run streams' compares the Kafka port with NATS JetStream.
            """)

    @Option(help: "The seconds of each measurement.")
    var seconds = 3.0

    @Option(help: ArgumentHelp("The folder in which the members keep their data.", valueName: "path"))
    var directory: String?

    @Flag(help: "Report each percentile of the latency, and not only p50 and p99.")
    var allPercentiles = false

    @Flag(help: "Measure nothing. Print the members' Kafka ports, and serve the topic 'kafka' until interrupted.")
    var serve = false

    @OptionGroup var output: ReportOutput

    func validate() throws { try ValidationError.check(seconds: seconds) }

    func run() throws {
        Interruption.watch()
        let members = try SteppedMembers(
            StreamsMember.name, ["seconds": "\(seconds)"], in: directory,
            timeout: PerfLimits.answer + .seconds(seconds), over: .tcp)
        defer { withExtendedLifetime(members) {} }
        let ports = try members.startAll()
        guard serve else { return try output.write(measure(members)) }

        var report = GoalReport()
        for number in members.names.indices {
            report.add("port of member \(number), in memory", ports["memory"][number])
            report.add("port of member \(number), durable", ports["durable"][number])
        }
        try output.write(report)
        while Interruption.signal == nil { usleep(100_000) }
    }

    private func measure(_ members: SteppedMembers) throws -> GoalReport {
        let producer = 0..<1
        let consumer = 1..<2
        _ = try members.perform(StreamsStep.follow, on: consumer)
        _ = try members.perform(StreamsStep.produce, on: producer)
        let latency = try members.perform(StreamsStep.collect, on: consumer)
        let pipelined = try members.perform(StreamsStep.pipeline, on: producer)

        var report = GoalReport()
        for rank in allPercentiles ? Array(0..<100) : [50, 99] {
            report.add("latency, p\(rank) ns", latency["p\(rank)"][0])
        }
        report.add("durable records a second", pipelined["rate"][0])
        return report
    }
}
