import Foundation
import LockstepShards
import LockstepTesting

@testable import ShopActors

/// The shop's actors on three durable nodes in this process, with ten teas at 4 and one pot at 20.
struct TestShop {
    let cluster: TestCluster
    let carts: TestGroup<Cart.Sharded>
    let items: TestGroup<Item.Sharded>
    let payments: TestGroup<Payments.Handle>

    static func run(_ test: (TestShop) async throws -> Void) async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            let shop = try await TestShop(
                cluster: cluster,
                carts: cluster.host("carts", shards: 2) { Cart(actorSystem: $0) },
                items: cluster.host("items", shards: 2) { Item(actorSystem: $0) },
                payments: cluster.host("payments") { Payments(actorSystem: $0) })
            try await shop.items["a"]["tea"].receive(10, at: 4)
            try await shop.items["a"]["pot"].receive(1, at: 20)
            try await test(shop)
        }
    }

    /// Fills a new cart, and returns its key.
    func cart(with pieces: String...) async throws -> UUID {
        let cart = UUID()
        for item in pieces { try await carts["a"][cart].add(item) }
        return cart
    }

    /// Waits until the calls between the actors have run.
    func finishCalls() async throws { try await cluster.advanceClock(by: .zero) }

    /// Settles the next payment in place of a cashier, and returns that payment.
    @discardableResult
    func settleNext(isPaid: Bool) async throws -> Payment {
        let payment: Payment = try await payments["a"].wait { try await $0.next() }
        try await payments["a"].settle(payment.id, isPaid: isPaid)
        try await finishCalls()
        return payment
    }
}

extension KeyChanges where Replica.Change == CartChange {
    /// Returns the changes up to and including `last`.
    func through(_ last: CartChange) async throws -> [CartChange] {
        var changes: [CartChange] = []
        for try await case .change(let change, _) in self {
            changes.append(change)
            if change == last { break }
        }
        return changes
    }
}
