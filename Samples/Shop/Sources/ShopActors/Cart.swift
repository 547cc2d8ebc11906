import Foundation
import LockstepShards

/// One customer's cart, from its first item to the end of its checkout.
@Replicated(key: UUID.self)
package distributed actor Cart: ResultAware {
    package typealias Change = CartChange

    private var items: [String] = []
    private var status = CartStatus.open
    private var card = ""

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
        guard let first = items.first else { throw .empty }
        self.card = card
        cancelTimer("expiry")
        become(.reserving)
        call(Item.self, "items", key: first).takeAll(items)
    }

    package func effectSucceeded(_ result: EffectResult) {
        // Only `takeAll` has a result.
        guard status == .reserving, let price = try? result.value(as: Decimal.self) else { return }
        become(.paying)
        call(Payments.self, "payments").request(Payment(id: context.uuid(), cart: key, card: card, amount: price))
    }

    package func effectFailed(_ failure: EffectFailure) {
        guard status == .reserving else { return }
        become(failure.error is SoldOut ? .soldOut : .open)
        expireLater()
    }

    /// Ends the checkout. `Payments` calls this exactly once.
    distributed func finish(isPaid: Bool) {
        become(isPaid ? .paid : .declined)
        expireLater()
        if !isPaid {
            for item in items { call(Item.self, "items", key: item).putBack() }
        }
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
