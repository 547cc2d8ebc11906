import Foundation
import LockstepShards

/// The price of an item, and the number of its pieces.
package struct Stock: Codable, Sendable, Equatable {
    package var price: Decimal = 0
    package var available = 0
    /// The pieces that are paid for, or whose payment is pending.
    package var sold = 0
}

struct SoldOut: Error, Codable {
    let item: String
}

/// One article of the shop, by its name.
@Replicated(key: String.self)
package distributed actor Item {
    private var shelf = Stock()

    package init(actorSystem: LockstepSystem) { self.actorSystem = actorSystem }

    package distributed func receive(_ quantity: UInt32, at price: Decimal) {
        shelf.available += Int(quantity)
        shelf.price = price
    }

    @Query package distributed func stock() -> Stock { shelf }

    /// Takes a piece for each name, in whichever shards the items are, and returns the price of all pieces.
    ///
    /// An update that throws is rolled back. So if one item is sold out, no piece is taken.
    @Keyed(by: "items")
    distributed func takeAll(_ items: [String]) throws -> Decimal {
        var price: Decimal = 0
        for item in items { price += try withActor(item) { try $0.take() } }
        return price
    }

    /// Undoes `takeAll`.
    @Keyed(by: "items")
    distributed func putBack(_ items: [String]) {
        for item in items {
            withActor(item) {
                $0.shelf.available += 1
                $0.shelf.sold -= 1
            }
        }
    }

    private func take() throws -> Decimal {
        guard shelf.available > 0 else { throw SoldOut(item: key) }
        shelf.available -= 1
        shelf.sold += 1
        return shelf.price
    }
}
