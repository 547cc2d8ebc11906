import LockstepKafka
import LockstepRedis

/// Gives the store's users their rights on the Kafka port. Each right is that to a command for Redis's streams, on a key with a prefix.
struct StoreAuthorizer: KafkaAuthorizer {
    let users = UserDirectory()

    /// Waits while the node starts, because clients give up for good after a failed login.
    func authenticate(_ user: String, password: [UInt8]?) async throws -> Bool {
        let deadline = ContinuousClock.now + .seconds(5)
        while !users.isKnown {
            guard .now < deadline else { throw CancellationError() }
            try await Task.sleep(for: .milliseconds(20))
        }
        return users.accepts(user, password: password)
    }

    func allows(_ access: KafkaAccess, for user: String) -> Bool { users.allows(Self.command(for: access), for: user) }

    private static func command(for access: KafkaAccess) -> [String] {
        switch access {
        case .read(let topic): ["XRANGE", "topic:\(topic)", "-", "+"]
        case .write(let topic): ["XADD", "topic:\(topic)", "*", "", ""]
        case .manage(let topic): ["DEL", "topic:\(topic)"]
        case .describe(let group): ["XRANGE", "group:\(group)", "-", "+"]
        case .join(let group): ["XACK", "group:\(group)", "", "0"]
        case .transact(let id): ["XADD", "transaction:\(id)", "*", "", ""]
        }
    }
}
