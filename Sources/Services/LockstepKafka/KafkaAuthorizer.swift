import LockstepServing

/// A thing that a Kafka client asks to do.
public enum KafkaAccess: Sendable, Hashable {
    /// Fetch the records of a topic, and keep positions in that topic.
    case read(topic: String)
    /// Append records to a topic, and create the topic by using it.
    case write(topic: String)
    /// Create, change or delete a topic, or delete its records.
    case manage(topic: String)
    /// See the members and the positions of a consumer group.
    case describe(group: String)
    /// Join a consumer group, change its positions, or delete the group.
    case join(group: String)
    /// Use or describe a transactional ID.
    case transact(id: String)

    var refusal: Refusal {
        let code: ErrorCode =
            switch self {
            case .read, .write, .manage: .topicAuthorizationFailed
            case .describe, .join: .groupAuthorizationFailed
            case .transact: .transactionalIDAuthorizationFailed
            }
        return Refusal(code, "The user lacks the right \(self). Ask an administrator for it.")
    }
}

/// The users of a ``KafkaServer``, and their rights.
public protocol KafkaAuthorizer: Sendable {
    /// Returns true if a user may log in. A client without a login is the user `default`, with nil as its password.
    ///
    /// - Throws: Any error if the users are not known now. The server closes the connection, and the client tries again.
    func authenticate(_ user: String, password: [UInt8]?) async throws -> Bool

    /// Returns true if a user has a right now. The server asks for each request, so the method must not block.
    func allows(_ access: KafkaAccess, for user: String) -> Bool
}

/// The only user of a server without an authorizer.
struct DefaultUser: KafkaAuthorizer {
    static let name = "default"

    let configuration: PortConfiguration

    func authenticate(_ user: String, password: [UInt8]?) -> Bool {
        user == Self.name && configuration.accepts(password: password ?? [])
    }

    func allows(_ access: KafkaAccess, for user: String) -> Bool { true }
}
