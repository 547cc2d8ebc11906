import Foundation
import LockstepTesting
import LockstepWorkflows
import Synchronization

@testable import ShopActors

/// A payment provider that records each attempt, and fails while it is down.
final class TestProvider: PaymentProvider {
    struct Down: Error {}

    let isDown = Atomic(false)
    let attempts = Mutex<[Payment]>([])

    func charge(_ payment: Payment) throws {
        attempts.withLock { $0.append(payment) }
        if isDown.load(ordering: .relaxed) { throw Down() }
        if payment.card == "declined" { throw CardDeclined() }
    }

    func refund(_ payment: Payment) {}
}

/// The shop's actors on one node.
struct Member<Carts: Sendable> {
    let carts: Carts
    let items: Item.Sharded
    let till: Till.Handle

    init(
        on node: Node, _ carts: Carts, _ provider: TestProvider,
        report: @escaping @Sendable (UUID, CartStatus) async throws -> Void
    ) async throws {
        self.carts = carts
        items = try await node.host("items", shards: 2, options: TestShop.durable) { Item(actorSystem: $0) }
        till = try await node.host("till", options: TestShop.durable) { Till(actorSystem: $0) }
        try await hostCheckouts(
            on: node, options: TestShop.durable, items: items, till: till, provider: provider, report: report)
    }
}

/// The shop on three durable nodes in this process, with ten teas at 4 and one pot at 20.
struct TestShop {
    static let durable = GroupOptions(durability: .everyMember)

    let cluster: TestCluster
    let members: TestGroup<Member<Cart.Sharded>>
    let provider: TestProvider

    static func run(_ test: (TestShop) async throws -> Void) async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            let provider = TestProvider()
            let members = try await cluster.setUp("shop") { node in
                let carts = try await node.host("carts", shards: 2, options: durable) { Cart(actorSystem: $0) }
                return try await Member(on: node, carts, provider) { try await carts[$0].advance(to: $1) }
            }
            try await members["a"].items["tea"].receive(10, at: 4)
            try await members["a"].items["pot"].receive(1, at: 20)
            try await test(TestShop(cluster: cluster, members: members, provider: provider))
        }
    }

    subscript(name: String) -> Member<Cart.Sharded> { get throws { try members[name] } }

    /// Fills a new cart, and returns its key.
    func cart(with pieces: String...) async throws -> UUID {
        let cart = UUID()
        for item in pieces { try await self["a"].carts[cart].add(item) }
        return cart
    }

    /// Checks a cart out, and returns when the first attempt to charge its card has failed.
    func checkOutWhileProviderIsDown(_ cart: UUID, card: String) async throws {
        provider.isDown.store(true, ordering: .relaxed)
        try await self["a"].carts[cart].checkOut(card: card)
        while provider.attempts.withLock(\.isEmpty) { try await Task.sleep(for: .milliseconds(10)) }
    }

    /// Lets the provider answer again, and skips the pause before the next attempt.
    func repairProvider() async throws {
        provider.isDown.store(false, ordering: .relaxed)
        try await cluster.advanceClock(by: .seconds(60))
    }
}

extension Changes<CartChange> {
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
