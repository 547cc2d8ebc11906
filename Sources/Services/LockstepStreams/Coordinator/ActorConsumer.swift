@_spi(Services) import Lockstep
import LockstepCollections

/// An actor to which the coordinator passes the records of a stream.
@Wire
struct ActorConsumer: Codable, Sendable {
    @Wire
    struct Key: Codable, Sendable, Hashable, Comparable {
        let stream: Int
        let name: String

        static func < (one: Self, other: Self) -> Bool { (one.stream, one.name) < (other.stream, other.name) }
    }

    let topic: String
    var callback: Callback<StreamDelivery>
    /// For each partition, the first offset that is not in the outbox yet.
    var offsets: [Int: Int]
    /// The coordinator's stamp of the last change of ``offsets``.
    var stamp: Int
    /// The number of calls that are in the outbox. The next calls are made when all these calls have run.
    var inFlight = 0
    /// The ``StreamStart/givenOffsets`` with which the actor was added.
    var givenOffsets: [Int: Int]?
}

extension ReplicatedSortedMap<ActorConsumer.Key, ActorConsumer> {
    /// Returns the actors that consume a stream.
    func consumers(of stream: Int) -> Slice<Self> {
        self[ActorConsumer.Key(stream: stream, name: "")..<ActorConsumer.Key(stream: stream + 1, name: "")]
    }
}
