import Lockstep

/// A partition of the stream with a number. A stream that is deleted and created again gets a new number.
@Wire
package struct PartitionID: Codable, Sendable, Hashable, Comparable {
    package let stream: Int
    package let index: Int

    package init(stream: Int, index: Int) {
        self.stream = stream
        self.index = index
    }

    package static func < (one: Self, other: Self) -> Bool { (one.stream, one.index) < (other.stream, other.index) }
}

/// A partition with the name by which its shard is found.
@Wire
package struct PartitionAddress: Codable, Sendable, Hashable {
    let topic: String
    let id: PartitionID

    package var name: PartitionName { PartitionName(topic, id.index) }
}

/// A partition as a shard is asked for it. The shard refuses a caller that has another revision of the topic.
@Wire
struct PartitionTarget: Codable, Sendable {
    let id: PartitionID
    let revision: Int
}
