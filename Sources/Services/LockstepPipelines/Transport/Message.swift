import Lockstep

/// An argument of a request, or the result of a stage.
package enum Value: Sendable {
    case bytes([UInt8])
    case buffer(SharedBuffer)
    /// A large result that its worker keeps in its ``Depot``.
    case kept(KeptValue)
    case failure(PipelineError)
    /// Stands for a large value that could not be fetched or received, so that its request must begin again.
    case lost

    /// A larger value is passed in shared memory.
    static let inlineBytesMax = 32 << 10
    static let bytesMax = 1 << 30

    var byteCount: Int {
        switch self {
        case .bytes(let bytes): bytes.count
        case .buffer(let buffer): buffer.count
        case .kept(let kept): kept.count
        case .failure, .lost: 0
        }
    }
}

/// The place of a result in the ``Depot`` of a worker.
@Wire
package struct KeptValue: Sendable, Hashable, Codable {
    let depot: ChannelAddress
    let number: UInt64
    let count: Int
}

/// The role with which a client greets the dispatcher.
enum Hello: Sendable, Codable {
    case caller(pipeline: String, encoding: String)
    case worker(Graph, stage: Int, Launched?)
    /// A process that starts and ends workers for some stages.
    case launcher(Graph, stages: [Int], id: UInt64)
}

/// The identity of a worker that a launcher has started.
package struct Launched: Sendable, Hashable, Codable {
    let launcher: UInt64
    let process: Int32

    package init(by launcher: UInt64, process: Int32) {
        self.launcher = launcher
        self.process = process
    }
}

/// The dispatcher's wish for one stage of a launcher.
@Wire
package struct LaunchOrder: Sendable, Hashable, Codable {
    package let stage: Int
    /// The number of workers that the launcher is to have at least.
    package let count: Int
    /// The launcher's workers that are connected. The launcher kills a worker that was connected, and then stays away.
    package let connected: [Int32]
    /// The processes that the launcher is to kill, because they are not needed or hang.
    package let dismissed: [Int32]
}

/// A message between the dispatcher and a client, or between two workers. `docs/internals/pipelines.md` has the rules.
@Wire
enum Message: Sendable, Codable {
    case hello(Hello)
    case welcome
    /// The member is not the dispatcher, and names the dispatcher if it knows one.
    case redirect(ChannelAddress?)
    /// The dispatcher will never serve this client.
    case refusal(PipelineError)
    case ping

    /// A request with its number, its nanoseconds until the deadline, and its arguments as values.
    case submit(UInt64, Int64)
    case cancel(UInt64)
    /// The numbers of some requests, with one value for each.
    case answers([UInt64])

    /// A worker waits for its first batch on this connection.
    case ready
    /// The values are the inputs of each request in turn. A worker confirms a suspect batch with ``started`` before it runs it.
    case batch(isSuspect: Bool, mayKeep: Bool)
    case started
    /// One value for each request of the batch.
    case results
    /// The stage has thrown an error for the batch as a whole.
    case failed(PipelineError)
    /// The worker may drop these kept values.
    case release([UInt64])
    /// Asks a depot for kept values, which come back as ``results``.
    case fetch([UInt64])

    case orders([LaunchOrder])
}

/// A message with its values.
struct Packet: Sendable {
    let message: Message
    var values: [Value]

    init(_ message: Message, _ values: [Value] = []) {
        self.message = message
        self.values = values
    }
}

/// The number of a connection.
typealias Peer = UInt64

/// The times of the protocol.
enum Pace {
    /// The interval of periodic work. Silence is counted in ticks, so that a process that was paused does not blame its peers.
    static let tickNanoseconds: Int64 = 100_000_000
    static let ticksPerPing = 3
    /// The silence after which a worker, a depot or the dispatcher counts as dead. A killed process is noticed at once.
    static let silentTicksMax = 15
    /// The silence after which a caller or a launcher counts as dead.
    static let absentTicksMax = 100
}
