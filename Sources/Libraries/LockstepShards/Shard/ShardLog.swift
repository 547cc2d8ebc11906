import Logging
import Synchronization

/// Logs the errors of a shard that no caller can be told of.
@usableFromInline
final class ShardLog: Sendable {
    /// The least time between two equal messages, because each call may repeat the error.
    private static let interval = Duration.seconds(10)

    /// The most characters of a key that a log line or an error quotes. A key may have megabytes.
    static let quotedKeyLength = 200

    private let logger: Logger
    private let group: GroupID
    /// The time from which each message may be logged again.
    private let quietUntil = Mutex<[String: Int64]>([:])

    init(_ logger: Logger, of group: GroupID) {
        self.logger = logger
        self.group = group
    }

    func error(_ message: String, because reason: String) {
        let isDue = quietUntil.withLock { quietUntil in
            guard quietUntil[message, default: .min] <= now() else { return false }
            quietUntil[message] = Self.interval.deadline
            return true
        }
        if isDue { logger.error("\(message)", metadata: ["group": "\(group)", "reason": "\(reason)"]) }
    }

    /// Logs a write by code that runs outside all keyed methods, such as `effectFailed`.
    @usableFromInline
    func noteRefusedWrite(of key: String) {
        error(
            "a write to a KeyedMap was refused",
            because:
                "keyNotNamed: Code without keys cannot change the key \(key.prefix(Self.quotedKeyLength)). Call a keyed method with `timer(after: .zero)`."
        )
    }
}
