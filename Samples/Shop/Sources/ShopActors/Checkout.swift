import Foundation
import LockstepWorkflows

/// A cart at the beginning of its checkout. It has at least one item.
package struct Order: Codable, Sendable {
    let cart: UUID
    let items: [String]
    let card: String
}

/// The workflow that a cart starts.
package let checkout = Workflow<Order, Void>("checkouts")

/// Hosts the checkouts. Each call of an actor runs exactly once, whichever members die.
///
/// - Parameter report: Tells a cart its new status. It is a closure, because the sample has the carts of two releases.
@discardableResult
package func hostCheckouts(
    on node: Node, options: GroupOptions, items: Item.Sharded, till: Till.Handle, provider: some PaymentProvider,
    report: @escaping @Sendable (_ cart: UUID, CartStatus) async throws -> Void
) async throws -> Workflows<Order, Void> {
    try await node.host(checkout, options: options) { order, steps in
        steps.addUndo { try await report(order.cart, .declined) }

        let shelf = items[order.items[0]]
        let price: Decimal
        do {
            price = try await shelf.takeAll(order.items)
        } catch is SoldOut {
            return try await report(order.cart, .soldOut)
        }
        steps.addUndo { try await shelf.putBack(order.items) }

        try await report(order.cart, .paying)
        let payment = try await steps.perform("charge") { key in
            let payment = Payment(id: key, cart: order.cart, card: order.card, amount: price)
            try await provider.charge(payment)
            return payment
        }
        // Only an operator's cancellation can fail the checkout from here on.
        steps.addUndo { try await steps.perform("refund") { _ in try await provider.refund(payment) } }

        try await till.add(price)
        steps.addUndo { try await till.add(-price) }
        try await report(order.cart, .paid)
    }
}
