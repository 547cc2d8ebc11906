import Lockstep
import Logging
import Synchronization

/// Knows the members of the primary cluster, as a client of that cluster.
final class MemberFinder {
    private final class Connection: Sendable { let outcome = Mutex<Result<Client, LockstepError>?>(nil) }

    private let connection = Connection()
    private let task: Task<Void, Never>

    init(_ configuration: ClientConfiguration, logger: Logger) {
        task = Task { [connection] in
            while !Task.isCancelled {
                do {
                    let client = try await Client.connect(configuration, logger: logger)
                    connection.outcome.withLock { $0 = .success(client) }
                    return
                } catch let error as LockstepError where error.code != .joinTimedOut {
                    connection.outcome.withLock { $0 = .failure(error) }
                    return
                } catch {
                    // The mirror waits for its cluster for any time, and a cancellation ends the loop.
                }
            }
        }
    }

    deinit { task.cancel() }

    /// The members of the cluster; none before the client has connected.
    var members: [ClusterView.Member] {
        guard case .success(let client) = connection.outcome.withLock(\.self) else { return [] }
        return client.members
    }

    /// Throws the reason why the cluster will never accept this client, such as a wrong key.
    func checkIsNotRefused() throws {
        if case .failure(let error) = connection.outcome.withLock(\.self) { throw error }
    }
}
