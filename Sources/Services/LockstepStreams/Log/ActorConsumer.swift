import Lockstep

/// An actor to which the log itself passes the records of a stream.
@Wire
struct ActorConsumer: Codable, Sendable {
    @Wire
    struct Key: Codable, Sendable, Comparable {
        let stream: Int
        let name: String

        static func < (one: Self, other: Self) -> Bool { (one.stream, one.name) < (other.stream, other.name) }
    }

    var callback: Callback<StreamDelivery>
    /// For each partition, the first offset that is not in the outbox yet.
    var offsets: [Int]
    /// For each partition, the position in bytes of that offset's record in its batch; 0 if the position is not known.
    var places: [Int]
    /// The number of calls that are in the outbox. The next calls are made when all these calls have run.
    var inFlight = 0
    /// The partition with which the next calls begin, so that no partition waits for ever.
    var turn = 0
}
