/// The fields that the table needs from the output of `lockstep-lab perf multicast --json`.
struct Measurement: Decodable {
    struct Latency: Decodable {
        let p50: Double
        let p99: Double
    }

    let messagesPerSecond: Double
    let bytesPerSecond: Double
    let cpuNanosecondsPerMessage: Double
    /// The rate that the ring's memory allows: filling and reading the same bytes without any protocol.
    let bareRingMessagesPerSecond: Double?
    /// How long the kernel takes to wake a sleeping process on this machine: no latency of sleepers is below it.
    let bareWakeNanoseconds: Double?
    let latencyNanoseconds: Latency?
}

/// The output of `mpi/broadcast.c`.
struct Broadcast: Decodable {
    let messagesPerSecond: Double
    let bytesPerSecond: Double
}

/// The outcome of a run.
enum Outcome<Value> {
    case done(Value)
    case failed(String)
    /// Nothing to run: the program is not installed, or the case is not for it.
    case absent(String)

    var value: Value? { if case .done(let value) = self { value } else { nil } }

    var failure: String? { if case .failed(let why) = self { why } else { nil } }
}

/// A case with its results.
struct Row {
    let place: Case
    let lockstep: Outcome<Measurement>
    let mpi: Outcome<Broadcast>

    var hasFailed: Bool { lockstep.failure != nil || mpi.failure != nil }
}
