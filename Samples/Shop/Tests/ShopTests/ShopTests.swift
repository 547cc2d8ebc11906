import Foundation
import LockstepTesting
import LockstepWorkflows
import Synchronization
import Testing

@testable import ShopActors

@Suite("The shop", .serialized, .timeLimit(.minutes(2)))
struct ShopTests {
    private let hour = Duration.seconds(3600)

    @Test("A repeated checkout counts once, and a watcher sees each step")
    func checkout() async throws {
        try await TestShop.run { shop in
            let cart = try await shop["b"].carts[shop.cart(with: "tea", "pot", "tea")]
            let changes = try await cart.changes
            try await cart.checkOut(card: "visa")
            try await cart.checkOut(card: "visa")
            await #expect(throws: CartError.checkedOut) { try await cart.add("tea") }
            try await cart.wait { try await $0.contents().status == .paid }

            try await shop.cluster.advanceClock(by: hour * 25)
            let steps = [CartStatus.reserving, .paying, .paid].map(CartChange.became)
            #expect(try await changes.through(.expired) == steps + [.expired])
            #expect(try await shop["c"].items["tea"].stock() == Stock(price: 4, available: 8, sold: 2))
            #expect(try await shop["c"].till.revenue() == 28)
        }
    }

    @Test("A checkout with one piece too many takes no stock")
    func soldOut() async throws {
        try await TestShop.run { shop in
            let items = try shop["a"].items
            try #require(try await items.shards.index(of: "tea") != items.shards.index(of: "pot"))
            let cart = try await shop["a"].carts[shop.cart(with: "tea", "pot", "pot")]
            try await cart.checkOut(card: "visa")
            try await cart.wait { try await $0.contents().status == .soldOut }
            #expect(try await items["tea"].stock().available == 10)
            #expect(try await items["pot"].stock().available == 1)
        }
    }

    @Test("A cart outlasts a slow checkout")
    func slowCheckout() async throws {
        try await withTestCluster(of: 1) { cluster in
            let carts = try await cluster["a"].host("carts") { Cart(actorSystem: $0) }
            try await cluster["a"].host(ShopActors.checkout) { _, steps in try await steps.sleep(for: hour * 72) }
            let cart = carts[UUID()]
            try await cart.add("tea")
            try await cart.checkOut(card: "visa")
            try await cluster.advanceClock(by: hour * 48)
            #expect(try await cart.contents() == CartContents(items: ["tea"], status: .reserving))
        }
    }

    @Test("A checkout holds its stock, and returns it if the card is declined")
    func declined() async throws {
        try await TestShop.run { shop in
            let cart = try await shop.cart(with: "tea", "tea")
            try await shop.checkOutWhileProviderIsDown(cart, card: "declined")
            #expect(try await shop["a"].items["tea"].stock().available == 8)
            try await shop.repairProvider()
            try await shop["a"].carts[cart].wait { try await $0.contents().status == .declined }
            #expect(try await shop["a"].items["tea"].stock() == Stock(price: 4, available: 10, sold: 0))
            #expect(try await shop["a"].till.revenue() == 0)
        }
    }

    @Test("Only the idle carts expire, also after a resize and a restart")
    func expiry() async throws {
        try await TestShop.run { shop in
            var keys: [UUID] = []
            for _ in 0..<20 { keys.append(try await shop.cart(with: "tea")) }
            try await shop.cluster.advanceClock(by: hour * 20)
            try await shop["a"].carts.shards.resize(to: 4)
            let busy = Set(keys.prefix(10))
            for key in busy { try await shop["b"].carts[key].add("pot") }
            try await shop.cluster.restart()
            try await shop.cluster.advanceClock(by: hour * 20)
            let kept = try await shop["c"].carts.keys.reduce(into: Set<UUID>()) { $0.insert($1) }
            #expect(kept == busy)
        }
    }

    @Test("A charge that a crash interrupts is repeated with the same idempotency key")
    func crash() async throws {
        try await TestShop.run { shop in
            let cart = try await shop.cart(with: "pot")
            try await shop.checkOutWhileProviderIsDown(cart, card: "visa")
            try await shop.cluster.crash(["a"])
            try await shop.repairProvider()
            try await shop["c"].carts[cart].wait { try await $0.contents().status == .paid }
            let attempts = shop.provider.attempts.withLock { $0 }
            #expect(attempts.count > 1 && attempts.allSatisfy { $0 == attempts[0] })
            #expect(try await shop["c"].till.revenue() == 20)
        }
    }

    @Test("A rolling upgrade migrates the carts, and a checkout continues through it")
    func upgrade() async throws {
        try await TestShop.run { shop in
            let open = try await shop.cart(with: "pot")
            let paying = try await shop.cart(with: "tea")
            try await shop.checkOutWhileProviderIsDown(paying, card: "visa")

            let members = try await shop.cluster.upgrade(shop.members) { [provider = shop.provider] node in
                let carts = try await node.host("carts", shards: 2, options: TestShop.durable) {
                    SecondRelease.Cart(actorSystem: $0)
                }
                return try await Member(on: node, carts, provider) { try await carts[$0].advance(to: $1) }
            }
            try await members["a"].carts[open].addGift("cup")
            #expect(try await members["b"].carts[open].contents().items == ["pot", "cup"])
            #expect(try await members["b"].carts[open].gifts() == ["cup"])
            try await shop.repairProvider()
            try await members["c"].carts[paying].wait {
                try await $0.contents() == CartContents(items: ["tea"], status: .paid)
            }
        }
    }
}
