import Lockstep

/// The identity of a write, by which a stream recognizes that write when the program repeats it.
@Wire
public struct WriteID: Codable, Sendable, Hashable {
    /// The name of the producer, which stays the same when the program restarts.
    public let producer: String
    /// A number that rises with each of the producer's writes. It may have gaps.
    public let sequence: Int

    /// Creates an identity.
    public init(producer: String, sequence: Int) {
        self.producer = producer
        self.sequence = sequence
    }
}
