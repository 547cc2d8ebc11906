import Lockstep

/// A consumer group in the list of all groups.
@Wire
package struct GroupListing: Codable, Sendable {
    package let name: String
    package let kind: String
    package let phase: ConsumerGroup.Phase
}

/// A transactional ID in the list of all IDs.
@Wire
package struct TransactionListing: Codable, Sendable {
    package let id: String
    package let producer: Int
    package let stateName: String
}
