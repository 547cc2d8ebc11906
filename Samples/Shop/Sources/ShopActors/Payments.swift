import Foundation
import LockstepShards

package struct Payment: Codable, Sendable {
    /// The idempotency key, which is the same in each attempt to charge the card.
    package let id: UUID
    package let cart: UUID
    /// The payment provider's token for the card.
    package let card: String
    package let amount: Decimal
}

/// The queue of pending payments. The shop has only one queue, so this actor has no key.
@Replicated
package distributed actor Payments {
    private var pending = ReplicatedArray<Payment>()
    private var received: Decimal = 0

    package init(actorSystem: LockstepSystem) { self.actorSystem = actorSystem }

    distributed func request(_ payment: Payment) { pending.append(payment) }

    @Query distributed func next() -> Payment? { pending.first }

    /// Records the outcome of the next payment. A former leader may report a payment again, which changes nothing.
    distributed func settle(_ paymentID: UUID, isPaid: Bool) {
        guard let payment = pending.first, payment.id == paymentID else { return }
        pending.removeFirst()
        if isPaid { received += payment.amount }
        call(Cart.self, "carts", key: payment.cart).finish(isPaid: isPaid)
    }

    @Query package distributed func revenue() -> Decimal { received }
}
