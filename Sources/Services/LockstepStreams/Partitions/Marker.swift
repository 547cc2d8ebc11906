import Lockstep

/// The outcome of a transaction, as its partitions get it.
@Wire
struct Marker: Codable, Sendable {
    let transaction: Int
    let producer: ProducerEpoch
    let isCommit: Bool
}
