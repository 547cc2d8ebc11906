import Foundation
import LockstepWorkflows

/// One customer's cart, from its first item to the end of its checkout.
@Replicated(key: UUID.self)
package distributed actor Cart {
    package typealias Change = CartChange

    private var items: [String] = []
    private var status = CartStatus.open

    package init(actorSystem: LockstepSystem) { self.actorSystem = actorSystem }

    package distributed func add(_ item: String) throws(CartError) {
        guard status == .open else { throw .checkedOut }
        guard items.count < CartLimits.piecesMax else { throw .full }
        items.append(item)
        publish(.added(item: item))
        expireLater()
    }

    @Query package distributed func contents() -> CartContents { CartContents(items: items, status: status) }

    /// Begins the checkout. A second call does nothing, so a customer without an answer may ask again.
    package distributed func checkOut(card: String) throws(CartError) {
        guard status == .open else { return }
        guard !items.isEmpty else { throw .empty }
        cancelTimer("expiry")
        become(.reserving)
        // A cart's key can be used again after the cart has expired, so each checkout gets an ID of its own.
        startWorkflow(checkout, id: "\(context.uuid())", Order(cart: key, items: items, card: card))
    }

    /// Takes the news of the checkout.
    package distributed func advance(to next: CartStatus) {
        become(next)
        if next != .paying { expireLater() }
    }

    distributed func expire() {
        publish(.expired)
        delete()
    }

    /// Sets the timer, in place of the earlier timer of that name.
    private func expireLater() { timer("expiry", after: CartLimits.lifetime).expire() }

    private func become(_ next: CartStatus) {
        status = next
        publish(.became(status: next))
    }
}
