import Synchronization

/// The values that libraries keep with a node: one of each type.
final class NodeLocals: Sendable {
    private let values = Mutex<[ObjectIdentifier: Task<any Sendable, any Error>]>([:])
    private let workers = Mutex<[any LeaveAware]>([])
    /// A starter for each value, in the order in which the values were made.
    let starters = Mutex<[Node.LocalStarter]>([])

    /// The value of a type, made if there is none. If that fails, the next caller tries again.
    func value<Value: Sendable>(_ make: @escaping @Sendable () async throws -> Value) async throws -> Value {
        let type = ObjectIdentifier(Value.self)
        let task = values.withLock { values in
            let task =
                values[type]
                ?? Task {
                    let value = try await make()
                    if let worker = value as? any LeaveAware { add(worker) }
                    return value
                }
            values[type] = task
            return task
        }
        do {
            guard let value = try await task.value as? Value else { preconditionFailure("a value must be of its type") }
            return value
        } catch {
            values.withLock { if $0[type] == task { $0[type] = nil } }
            throw error
        }
    }

    /// Makes ``prepareToLeave()`` wait for a worker.
    func add(_ worker: any LeaveAware) { workers.withLock { $0.append(worker) } }

    /// Returns when the node may leave.
    func prepareToLeave() async {
        for worker in workers.withLock(\.self) { await worker.prepareToLeave() }
    }

    /// Releases all values.
    func removeAll() {
        values.withLock { $0 = [:] }
        workers.withLock { $0 = [] }
        starters.withLock { $0 = [] }
    }
}
