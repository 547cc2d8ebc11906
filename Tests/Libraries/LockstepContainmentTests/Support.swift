import LockstepShards
import Synchronization

struct Refused: Error, Codable, Equatable {}

/// Waits until a condition holds. The time limit of the suite ends a wait that would last for ever.
func waitUntil(_ condition: () async throws -> Bool) async throws {
    while try await !condition() { try await Task.sleep(for: .milliseconds(2)) }
}

/// Returns the code of the error that a call throws; nil if it returns, or throws an error of its own.
func code(_ call: () async throws -> Void) async -> LockstepError.Code? {
    do { try await call() } catch { return (error as? LockstepError)?.code }
    return nil
}

/// A value that a test shares with its tasks.
final class Shared<Value: Sendable>: Sendable {
    private let value: Mutex<Value>

    init(_ value: Value) { self.value = Mutex(value) }

    func withLock<Result: Sendable>(_ body: (inout Value) -> Result) -> Result { value.withLock { body(&$0) } }
}
