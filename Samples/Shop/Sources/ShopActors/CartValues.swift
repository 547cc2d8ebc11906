import LockstepShards

/// The stage of a cart. A checkout ends with `paid`, `soldOut` or `declined`.
@Wire
package enum CartStatus: String, Codable, Sendable { case open, reserving, paying, paid, soldOut, declined }

/// A cart as its customer sees it.
package struct CartContents: Codable, Sendable, Equatable {
    /// The name of each piece, in the order in which the pieces were added.
    package let items: [String]
    package let status: CartStatus
}

/// The news for the watchers of a cart.
@Wire
package enum CartChange: Codable, Sendable, Equatable {
    case added(item: String)
    case became(status: CartStatus)
    case expired
}

package enum CartError: Error, Codable { case empty, full, checkedOut }

enum CartLimits {
    /// The time after its last change at which a cart is deleted.
    static let lifetime = Duration.seconds(24 * 3600)
    /// The most pieces in a cart. Each update copies the cart, so a cart should be small.
    static let piecesMax = 100
}
