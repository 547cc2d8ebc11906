import ArgumentParser
import Glibc
import Lockstep
import LockstepConsole
import LockstepKafka
import LockstepProcessCluster
import LockstepStreams

/// A part of `lockstep-perf streams` that the parent asks of a member.
enum StreamsStep: String { case follow, produce, collect, pipeline }

/// One member of a measurement, started by `lockstep-perf streams`. It serves one set of streams in memory, and one durable set.
struct StreamsMember: AsyncParsableCommand {
    static let name = "streams-member"
    static let configuration = CommandConfiguration(
        commandName: name, abstract: "Be a member of a measurement. Started by 'lockstep-perf streams'.",
        shouldDisplay: false)

    @OptionGroup var member: MemberOptions
    @Option var folder: String
    @Option var seconds: Double

    /// The number of records that a pipeline has on their way.
    private static let window = 256
    /// The pause between the acknowledgement of a timed record and the next record.
    private static let pauseMicroseconds: UInt32 = 200

    func run() async throws {
        let signals = ProgramSignals.sequence(SIGUSR1)
        let node = try await member.join(regionBytes: 1 << 28, dataDirectory: "\(folder)/\(member.name)")
        let inMemory = try await node.streams("memory", options: GroupOptions())
        let durable = try await node.streams("durable")
        var servers = [KafkaServer]()
        var ports = SteppedMembers.Figures()
        for (name, streams) in [("memory", inMemory), ("durable", durable)] {
            _ = try await streams.stream("kafka", of: [UInt8].self)
            servers.append(try await KafkaServer(serving: streams, on: node, PortConfiguration(listen: "127.0.0.1:0")))
            ports[name] = servers.last.map { UInt64($0.address.port) }
        }
        let timed = try await inMemory.stream("swift", of: [UInt8].self)
        let pipelined = try await durable.stream("swift", of: [UInt8].self)
        var reader: Task<[UInt64], any Error>?
        try SteppedMembers.say(ports)
        for await _ in signals {
            var figures = SteppedMembers.Figures()
            switch try SteppedMembers.step(in: folder) as StreamsStep {
            case .follow:
                let records = try await timed.records(from: .latest)
                reader = Task(executorPreference: node.executor) { try await Self.read(records) }
            case .produce: try await produce(to: timed, on: node.executor)
            case .collect:
                if let reader { figures = Self.percentiles(of: try await reader.value) }
            case .pipeline: figures["rate"] = try await pipeline(to: pipelined)
            }
            try SteppedMembers.say(figures)
        }
        withExtendedLifetime(servers) {}
    }

    private static func read(_ records: Records<[UInt8]>) async throws -> [UInt64] {
        var times: [UInt64] = []
        for try await case .record(let record) in records {
            guard let age = try TimedValue.age(of: record.value) else { break }
            times.append(age)
        }
        return times
    }

    /// Returns the percentiles from 0 to 99, without the first tenth of the times, in which the members warm up.
    private static func percentiles(of times: [UInt64]) -> SteppedMembers.Figures {
        let sorted = times.dropFirst(times.count / 10).sorted()
        guard !sorted.isEmpty else { return [:] }
        return Dictionary(uniqueKeysWithValues: (0..<100).map { ("p\($0)", sorted[$0 * sorted.count / 100]) })
    }

    private func produce(to stream: RecordStream<[UInt8]>, on executor: any TaskExecutor) async throws {
        let end = ContinuousClock.now + .seconds(seconds)
        while .now < end {
            _ = try await withTaskExecutorPreference(executor) { try await stream.append(TimedValue.present) }
            usleep(Self.pauseMicroseconds)
        }
        try await stream.append(TimedValue.last)
    }

    /// Returns the records a second.
    private func pipeline(to stream: RecordStream<[UInt8]>) async throws -> UInt64 {
        let watch = Stopwatch()
        let value = TimedValue.present
        let before = try await stream.offsets()[0].upperBound
        try await withThrowingDiscardingTaskGroup { tasks in
            for _ in 0..<Self.window {
                tasks.addTask { while watch.seconds < seconds { try await stream.append(value) } }
            }
        }
        return UInt64(Double(try await stream.offsets()[0].upperBound - before) / watch.seconds)
    }
}
