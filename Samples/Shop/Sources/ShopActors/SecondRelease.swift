import Foundation
import LockstepWorkflows

/// The cart of the next release. In your own project you would edit `Cart`; the sample keeps both forms, to test the upgrade.
package enum SecondRelease {
    @Wire
    struct Line: Codable, Sendable {
        var item: String
        var isGift = false
    }

    @Replicated(key: UUID.self, level: 2)
    package distributed actor Cart {
        package typealias Change = CartChange

        @Migrated(
            from: "items", at: 2, up: { (items: [String]) in items.map { Line(item: $0) } }, down: { $0.map(\.item) })
        private var lines: [Line] = []
        private var status = CartStatus.open

        private var items: [String] { lines.map(\.item) }

        package init(actorSystem: LockstepSystem) { self.actorSystem = actorSystem }

        /// Adds a piece to be wrapped. The first release cannot store that, so the call is refused until all members are upgraded.
        @Since(2)
        package distributed func addGift(_ item: String) throws(CartError) {
            try add(item)
            lines[lines.count - 1].isGift = true
        }

        @Since(2) @Query
        package distributed func gifts() -> [String] { lines.filter(\.isGift).map(\.item) }

        // The other methods must do the same as in the first release, because both releases run side by side.

        package distributed func add(_ item: String) throws(CartError) {
            guard status == .open else { throw .checkedOut }
            guard lines.count < CartLimits.piecesMax else { throw .full }
            lines.append(Line(item: item))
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
}
