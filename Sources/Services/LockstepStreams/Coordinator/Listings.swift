import Lockstep

/// A consumer group in the list of all groups.
@Wire
package struct GroupListing: Codable, Sendable {
    package let name: String
    package let kind: String
    package let stateName: String
    package let isIncremental: Bool
}

/// A transactional ID in the list of all IDs.
@Wire
package struct TransactionListing: Codable, Sendable {
    package let id: String
    package let producer: Int
    package let stateName: String
    /// The beginning of the open transaction, in milliseconds since 1970.
    package let start: Int?
}
