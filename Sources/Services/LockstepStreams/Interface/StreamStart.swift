import Lockstep

/// The place at which a reader begins in each partition.
public enum StreamStart: Sendable {
    /// The oldest record that is kept.
    case earliest
    /// The next record that is appended.
    case latest
    /// The first record whose time is not before this time; the next record if there is none.
    case time(Timestamp)
    /// An offset for each partition, by the partition's index. The other partitions begin at their oldest record.
    case offsets([Int: Int])

    /// The offsets at which a reader resumes an earlier reading; nil for the other kinds of start.
    var givenOffsets: [Int: Int]? { if case .offsets(let given) = self { given } else { nil } }
}
