import Lockstep
import LockstepCollections

/// The offset of the next record that a consumer group reads, with a note of the consumer.
@Wire
package struct Position: Codable, Sendable {
    package let partition: PartitionName
    package let offset: Int
    package let note: String
    /// The coordinator's stamp of the commit. A transaction does not replace a position that is later than its own.
    var stamp: Int?

    package init(_ partition: PartitionName, offset: Int, note: String = "") {
        self.partition = partition
        self.offset = offset
        self.note = note
    }

    /// Returns true if the group has yet to read the record before an offset. A Kafka client can commit a negative number, which counts as no position.
    func isBefore(_ end: Int) -> Bool { offset >= 0 && offset < end }
}

/// The key of a consumer group's ``Position`` in one partition. The positions of one stream and one group are neighbors.
@Wire
struct PositionKey: Codable, Sendable, Hashable, Comparable {
    let stream: Int
    let group: String
    let partition: Int

    init(_ id: PartitionID, _ group: String) {
        stream = id.stream
        self.group = group
        partition = id.index
    }

    var id: PartitionID { PartitionID(stream: stream, index: partition) }

    static func all(of group: String, in stream: Int) -> Range<Self> {
        Self(PartitionID(stream: stream, index: 0), group)..<Self(PartitionID(stream: stream, index: .max), group)
    }

    static func first(in stream: Int) -> Self { Self(PartitionID(stream: stream, index: 0), "") }

    static func < (one: Self, other: Self) -> Bool {
        (one.stream, one.group, one.partition) < (other.stream, other.group, other.partition)
    }
}

extension ReplicatedSortedMap<PositionKey, Position> {
    /// Returns the names of the groups with a position in a stream. Each step takes one search, however many positions a group has.
    func groups(in stream: Int) -> some Sequence<String> {
        sequence(state: PositionKey.first(in: stream)) { start -> String? in
            guard let key = self[start...].first?.key, key.stream == stream else { return nil }
            start = PositionKey.all(of: key.group, in: stream).upperBound
            return key.group
        }
    }
}

/// A position with its group.
@Wire
struct GroupPosition: Codable, Sendable {
    let key: PositionKey
    let position: Position
}
