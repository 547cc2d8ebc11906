/// An element of a stream, as a reader gets it. The events of a partition come in ascending order of their offsets.
public enum StreamEvent<Value: Sendable>: Sendable {
    /// The next record of a partition.
    case record(Record<Value>)
    /// The next records of a partition cannot be read.
    case missed(Gap)
}
