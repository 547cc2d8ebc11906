import ArgumentParser
import DequeModule
import Distributed
import Glibc
import Lockstep
import LockstepCollectives
import LockstepConsole
import LockstepProcessCluster

/// The group of `lockstep-perf bulk`, whose replicas read every byte of every message.
@Replicated
distributed actor BulkSink {
    private var sum: UInt64 = 0

    distributed func take(_ message: Blob) { sum &+= message.withBytes(Payload.sum) }

    @Query distributed func total() -> UInt64 { sum }
}

/// A part of `lockstep-perf bulk` or `perf collectives` that the parent asks of a member.
struct BulkStep: RawRepresentable {
    enum Kind: String {
        /// Sends messages for `amount` milliseconds.
        case send
        /// Sends one message, and makes small updates meanwhile.
        case sendOne
        case total
        /// Receives a copy over a plain TCP connection, and sends one to the port `amount` of the second host.
        case listen, copy
        /// Makes `amount` reductions.
        case reduce
        /// Makes reductions until one has lost a participant.
        case reduceUntilLoss
    }

    let kind: Kind
    /// The bytes of a message or of an input.
    let size: Int
    let amount: Int

    init(_ kind: Kind, size: Int = 0, amount: Int = 0) {
        self.kind = kind
        self.size = size
        self.amount = amount
    }

    init?(rawValue: String) {
        let words = rawValue.split(separator: " ").map(String.init)
        guard words.count == 3, let kind = Kind(rawValue: words[0]), let size = Int(words[1]),
            let amount = Int(words[2])
        else {
            return nil
        }
        self.init(kind, size: size, amount: amount)
    }

    var rawValue: String { "\(kind) \(size) \(amount)" }
}

/// One member of a measurement, started by `lockstep-perf bulk` or `perf collectives`.
struct BulkMember: AsyncParsableCommand {
    static let name = "bulk-member"
    static let configuration = CommandConfiguration(
        commandName: name, abstract: "Be a member of a measurement. Started by 'lockstep-perf bulk'.",
        shouldDisplay: false)

    @OptionGroup var member: MemberOptions
    @Option var folder: String

    func run() async throws {
        let signals = ProgramSignals.sequence(SIGUSR1)
        let node = try await member.join(regionBytes: 1 << 30)
        let sink = try await node.host("sink") { BulkSink(actorSystem: $0) }
        let team = try await node.team("team", size: member.expecting)
        try SteppedMembers.say([:])
        for await _ in signals {
            let step: BulkStep = try SteppedMembers.step(in: folder)
            switch step.kind {
            case .send: try SteppedMembers.say(await send(step, to: sink))
            case .sendOne: try SteppedMembers.say(await sendOne(of: step.size, to: sink))
            case .total: try SteppedMembers.say(["total": try await sink.total()])
            case .listen, .copy: try SteppedMembers.say(copy(step))
            case .reduce, .reduceUntilLoss:
                // Like a rank of MPI, the task and its communication share one thread.
                try SteppedMembers.say(
                    try await withTaskExecutorPreference(node.executor) { try await reduce(step, in: team) })
            }
        }
    }

    private func send(_ step: BulkStep, to sink: BulkSink.Handle) async throws -> SteppedMembers.Figures {
        let start = now()
        let window = max(2, min(256, (4 << 20) / step.size))
        var calls = Deque<Call<Void>>()
        var count = 0 as UInt64
        var sum = 0 as UInt64
        repeat {
            let message = try sink.group.makeBlob(count: step.size) { sum &+= Payload.fill(&$0, number: count) }
            calls.append(try await sink.pipeline.take(message))
            if calls.count == window { try await calls.removeFirst().value }
            count += 1
        } while now() - start < step.amount * 1_000_000
        for call in calls { try await call.value }
        return ["messages": count, "sum": sum, "start": UInt64(start)]
    }

    private func sendOne(of size: Int, to sink: BulkSink.Handle) async throws -> SteppedMembers.Figures {
        var sum: UInt64 = 0
        let message = try sink.group.makeBlob(count: size) { sum = Payload.fill(&$0, number: 1) }
        let small = Task {
            var longest: Int64 = 0
            while (try? await Task.sleep(for: .milliseconds(5))) != nil {
                let start = now()
                try await Task { try await sink.take(Blob()) }.value
                longest = max(longest, now() - start)
            }
            return longest
        }
        let start = now()
        try await sink.take(message)
        let time = now() - start
        small.cancel()
        return ["time": UInt64(time), "sum": sum, "longest": UInt64(try await small.value)]
    }

    private func copy(_ step: BulkStep) throws -> SteppedMembers.Figures {
        var bytes = [UInt8](repeating: 1, count: step.size)
        guard step.kind == .copy else {
            let listener = try PlainSocket.listening(at: HostNetwork.address(of: 1))
            try SteppedMembers.say(["port": UInt64(try listener.port())])
            let socket = try listener.accepted()
            return ["bytes": UInt64(try bytes.withUnsafeMutableBytes { try socket.receive(into: $0) })]
        }
        let socket = try PlainSocket.connected(to: NodeAddress(HostNetwork.address(of: 1), port: step.amount))
        let start = now()
        try bytes.withUnsafeBytes { try socket.send($0) }
        try socket.finish()
        return ["time": UInt64(now() - start)]
    }

    /// Fills an input, reduces it in place, and reads the result, as Benchmarks/clients/mpi_allreduce.c does.
    private func reduce(_ step: BulkStep, in team: Team) async throws -> SteppedMembers.Figures {
        var values = [Float](repeating: 0, count: step.size / 4)
        let members = try await team.barrier().count
        if step.kind == .reduceUntilLoss { try SteppedMembers.say([:]) }
        let start = now()
        for round in 0..<(step.kind == .reduce ? step.amount : .max) {
            Payload.fill(&values, with: Float(round % 1000))
            let count = try await team.allReduce(inPlace: &values, .sum).count
            guard Payload.count(Float(round % 1000 * count), in: values) == values.count else {
                throw ProgramFailure("A reduction has a wrong result.")
            }
            if count < members { break }
        }
        return ["start": UInt64(start), "end": UInt64(now())]
    }
}
