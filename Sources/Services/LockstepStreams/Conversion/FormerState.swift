import Lockstep

/// The streams and the actors of a ``StreamLog``.
@Wire
struct FormerState: Codable, Sendable {
    let streams: [FormerStream]
    let actorKeys: [ActorConsumer.Key]
    let actors: [FormerActor]
}

// The following types have the fields that the snapshots and the logs of version 0.1.0 have.

@Wire
struct FormerStream: Codable, Sendable {
    let name: String
    let partitionCount: Int
    var retention: Retention
    let number: Int
    let lastEarlierProducer: Int
    var alarm = Alarm()

    var partitions: [PartitionID] { (0..<partitionCount).map { PartitionID(stream: number, index: $0) } }
}

@Wire
struct FormerPartition: Codable, Sendable {
    var start = 0
    var end = 0
    var byteCount = 0
    var latestTime = Int.min
}

@Wire
struct FormerActor: Codable, Sendable {
    var callback: Callback<StreamDelivery>
    var offsets: [Int]
    var inFlight = 0
    var turn = 0
}

@Wire
struct FormerAppend: Codable, Sendable {
    let partition: PartitionName
    let batch: [UInt8]
    var id: WriteID?
    var stream: Int?
}

@Wire
struct FormerResult: Codable, Sendable {
    var error: StreamError?
}
