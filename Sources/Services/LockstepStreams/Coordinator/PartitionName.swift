import Lockstep

/// A partition, as callers name it.
@Wire
package struct PartitionName: Codable, Sendable, Hashable {
    package let stream: String
    package let index: Int

    package init(_ stream: String, _ index: Int) {
        self.stream = stream
        self.index = index
    }
}
