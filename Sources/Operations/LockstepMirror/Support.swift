import Lockstep
import LockstepLog
import LockstepNetwork
import Logging
import Synchronization

/// Runs blocking work on a thread of its own. The work gets a closure that returns true once the task is cancelled.
func runBlocking<Value: Sendable>(
    named name: String, _ body: @escaping @Sendable (_ isCancelled: () -> Bool) throws -> Value
) async throws -> Value {
    let isCancelled = Atomic(false)
    let work: @Sendable () -> Result<Value, any Error> = {
        do {
            return .success(try body { isCancelled.load(ordering: .relaxed) })
        } catch let error as LogError {
            return .failure(LockstepError(error))
        } catch {
            return .failure(error)
        }
    }
    return try await withTaskCancellationHandler {
        try await BlockingThread.value(named: name, work).get()
    } onCancel: {
        isCancelled.store(true, ordering: .relaxed)
    }
}

extension ChannelCredentials {
    /// - Parameter betweenHosts: False if all peers are on this host, so that no certificate is needed.
    init(_ configuration: ClientConfiguration, betweenHosts: Bool, logger: Logger) throws {
        try self.init(
            name: configuration.name, cluster: configuration.cluster, key: configuration.key,
            security: betweenHosts ? configuration.security : nil, logger: logger)
    }
}

extension Manifest {
    /// Returns the record of a node, a mirror or a witness; nil if the directory has none.
    func record<Record: Decodable>() throws -> Record? { try mirroring.map { try WireReader.value(in: $0) } }
}
