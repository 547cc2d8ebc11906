import DequeModule
import Lockstep
import LockstepStore
import NIOCore

/// The client for which a call waits, and the time at which the wait began.
struct Caller: Sendable {
    let connection: Connection?
    let start = NIODeadline.now()

    /// The time for which a call is repeated while the cluster cannot take it.
    static let holdMax = TimeAmount.seconds(30)

    /// The time between two attempts of a refused call. It is short, because it adds to each client's failover.
    private static let retryPause = Duration.milliseconds(10)

    @RedisLoop var hasGivenUp: Bool { connection?.hasGivenUp(since: start) == true }

    /// Repeats a call as long as it certainly has not run, the client waits, and the time is not up.
    ///
    /// - Parameter isRepeatable: True if running the call twice does no harm.
    @RedisLoop
    func hold<Result>(isRepeatable: Bool, _ call: @RedisLoop () async throws -> Result) async throws -> Result {
        while true {
            do {
                return try await call()
            } catch let error as LockstepError {
                // A disk refuses deletions only until its next snapshot.
                let mayRepeat =
                    error.isTemporaryRefusal || error.isDiskNearlyFull || (isRepeatable && error.isUnavailable)
                guard mayRepeat, .now() < start + Self.holdMax else { throw error }
                try await Task.sleep(for: Self.retryPause)
                if let connection, connection.hasGivenUp(since: start, wasRefused: true) {
                    // If the server ends the connection, the client still waits for the reason.
                    if connection.isStopping { throw error }
                    throw CancellationError()
                }
            } catch is CancellationError {
                // Another client of the same batch has given up.
            }
            if hasGivenUp { throw CancellationError() }
        }
    }
}

extension LockstepError {
    /// True if the call has not run, and may succeed when the cluster has a quorum again.
    var isTemporaryRefusal: Bool { isUnavailable && !mayHaveRun }
}

/// Runs a call in a task that is cancelled if one of its callers gives up. A cancelled call that has not been sent never runs.
@RedisLoop
func withdrawing<Result: Sendable>(
    for callers: [Caller], _ call: @escaping @RedisLoop @Sendable () async throws -> Result
) async throws -> Result {
    let task = RedisLoop.start(call)
    for caller in callers { caller.connection?.whenGivingUp(since: caller.start) { task.cancel() } }
    defer { for caller in callers { caller.connection?.onEnd = nil } }
    return try await task.value
}

/// Sends the inputs of many clients as one call. Only a few calls are on their way at a time, and the inputs that arrive meanwhile form
/// the next call.
@RedisLoop
final class Batcher<Input: Sendable, Output: Sendable> {
    /// Returns an output for each input.
    typealias Send = @RedisLoop ([Input], [Caller]) async throws -> [Output]
    typealias Completion = @RedisLoop (Result<Output, any Error>) -> Void

    private struct Entry {
        let input: Input
        let bytes: Int
        let caller: Caller
        let completion: Completion
    }

    private let send: Send
    private var waiting: Deque<Entry> = []
    private let sendersMax: Int
    private let batchBytes: Int
    /// The number of tasks that send batches, each one batch at a time.
    private var senders = 0
    /// True while a sender has been started, and has not taken its first batch.
    private var isStarting = false

    /// - Parameters:
    ///   - callsMax: The most calls on their way. With more than one, the calls may overtake each other.
    ///   - batchBytes: The size above which a batch takes no further input.
    init(callsMax: Int, batchBytes: Int, _ send: @escaping Send) {
        sendersMax = callsMax
        self.batchBytes = batchBytes
        self.send = send
    }

    /// Returns the output for an input. Throws `CancellationError` if the input was not sent because a caller has given up.
    func submit(_ input: Input, bytes: Int, for caller: Caller) async throws -> Output {
        try await withUnsafeThrowingContinuation { task in
            submit(input, bytes: bytes, for: caller) { task.resume(with: $0) }
        }
    }

    /// Does the same without a task. `completion` runs after this function has returned.
    func submit(_ input: Input, bytes: Int, for caller: Caller, completion: @escaping Completion) {
        waiting.append(Entry(input: input, bytes: bytes, caller: caller, completion: completion))
        startSender()
    }

    private func startSender() {
        guard !isStarting, senders < sendersMax else { return }
        isStarting = true
        senders += 1
        RedisLoop.start { await self.sendAll() }
    }

    private func sendAll() async {
        isStarting = false
        while case let batch = takeBatch(), !batch.isEmpty {
            if !waiting.isEmpty { startSender() }
            do {
                let outputs = try await send(batch.map(\.input), batch.map(\.caller))
                for (entry, output) in zip(batch, outputs) { entry.completion(.success(output)) }
            } catch {
                for entry in batch { entry.completion(.failure(error)) }
            }
        }
        senders -= 1
    }

    private func takeBatch() -> [Entry] {
        var batch = [Entry]()
        var bytes = 0
        while let entry = waiting.first, batch.isEmpty || bytes + entry.bytes <= batchBytes {
            waiting.removeFirst()
            guard !entry.caller.hasGivenUp else {
                entry.completion(.failure(CancellationError()))
                continue
            }
            batch.append(entry)
            bytes += entry.bytes
        }
        return batch
    }
}
