/// The name of one of the things that belong to a key, such as a timer. The items of one key are neighbors in this order.
@Wire
package struct KeyItem: Codable, Sendable, Hashable, Comparable {
    /// The position of the key.
    package let owner: UInt64
    package let number: UInt64

    package init(owner: UInt64, number: UInt64) {
        self.owner = owner
        self.number = number
    }

    package static func < (one: Self, other: Self) -> Bool { (one.owner, one.number) < (other.owner, other.number) }
}
