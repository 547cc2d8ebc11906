import Synchronization

/// Records the operations of concurrent tasks, with their times.
///
/// ```swift
/// let history = History<RegisterModel>()
/// try await history.record(.write(5)) { try await register.set(5); return 5 }
/// try checkLinearizability(of: history.operations, against: RegisterModel())
/// ```
public final class History<Model: SequentialModel>: Sendable {
    private let state = Mutex<(now: UInt64, operations: [HistoryOperation<Model.Input, Model.Output>])>((0, []))

    /// Makes an empty history.
    public init() {}

    /// The operations recorded so far.
    public var operations: [HistoryOperation<Model.Input, Model.Output>] { state.withLock(\.operations) }

    /// Runs an operation and records it. If it throws, its outcome is recorded as unknown.
    @discardableResult
    public func record(
        _ input: Model.Input, _ body: () async throws -> Model.Output
    ) async throws -> Model.Output {
        let start = tick()
        do {
            let output = try await body()
            note(HistoryOperation(input, output, at: start...tick()))
            return output
        } catch {
            note(HistoryOperation(input, nil, at: start...start))
            throw error
        }
    }

    /// Records an operation that may take effect from now on without a call, such as releasing a dead member's lock.
    public func expect(_ input: Model.Input) {
        let now = tick()
        note(HistoryOperation(input, nil, at: now...now))
    }

    private func tick() -> UInt64 {
        state.withLock { state in
            state.now += 1
            return state.now
        }
    }

    private func note(_ operation: HistoryOperation<Model.Input, Model.Output>) {
        state.withLock { $0.operations.append(operation) }
    }
}
