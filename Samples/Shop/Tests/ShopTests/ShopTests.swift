import Foundation
import LockstepCoordination
import LockstepShards
import LockstepTesting
import Testing

@testable import ShopActors

@Suite("The shop", .serialized, .timeLimit(.minutes(2)))
struct ShopTests {
    private let hour = Duration.seconds(3600)

    @Test("A repeated checkout and a repeated settlement count once, and a watcher sees each step")
    func checkout() async throws {
        try await TestShop.run { shop in
            let cart = try await shop.carts["b"][shop.cart(with: "tea", "pot", "tea")]
            let changes = try await cart.changes
            try await cart.checkOut(card: "visa")
            try await cart.checkOut(card: "visa")
            let payment = try await shop.settleNext(isPaid: true)
            try await shop.payments["c"].settle(payment.id, isPaid: true)
            await #expect(throws: CartError.checkedOut) { try await cart.add("tea") }

            try await shop.cluster.advanceClock(by: hour * 25)
            let steps = [CartStatus.reserving, .paying, .paid].map(CartChange.became)
            #expect(try await changes.through(.expired) == steps + [.expired])
            #expect(try await shop.items["c"]["tea"].stock() == Stock(price: 4, available: 8, sold: 2))
            #expect(try await shop.payments["c"].revenue() == 28)
        }
    }

    @Test("A checkout with one piece too many takes no stock")
    func soldOut() async throws {
        try await TestShop.run { shop in
            let items = try shop.items["a"]
            try #require(try await items.shards.index(of: "tea") != items.shards.index(of: "pot"))
            let cart = try await shop.carts["a"][shop.cart(with: "tea", "pot", "pot")]
            try await cart.checkOut(card: "visa")
            try await shop.finishCalls()
            #expect(try await cart.contents().status == .soldOut)
            #expect(try await items["tea"].stock().available == 10)
            #expect(try await items["pot"].stock().available == 1)
        }
    }

    @Test("A cart outlasts a slow payment, and returns its stock if the card is declined")
    func declined() async throws {
        try await TestShop.run { shop in
            let cart = try await shop.carts["a"][shop.cart(with: "tea", "tea")]
            try await cart.checkOut(card: "visa")
            try await shop.cluster.advanceClock(by: hour * 48)
            #expect(try await shop.items["a"]["tea"].stock().available == 8)
            try await shop.settleNext(isPaid: false)
            #expect(try await cart.contents().status == .declined)
            #expect(try await shop.items["a"]["tea"].stock() == Stock(price: 4, available: 10, sold: 0))
            #expect(try await shop.payments["a"].revenue() == 0)
        }
    }

    @Test("Only the idle carts expire, also after a resize and a restart")
    func expiry() async throws {
        try await TestShop.run { shop in
            var keys: [UUID] = []
            for _ in 0..<20 { keys.append(try await shop.cart(with: "tea")) }
            try await shop.cluster.advanceClock(by: hour * 20)
            try await shop.cluster.resize(shop.carts, to: 4)
            let busy = Set(keys.prefix(10))
            for key in busy { try await shop.carts["b"][key].add("pot") }
            try await shop.cluster.restart()
            try await shop.cluster.advanceClock(by: hour * 20)
            let kept = try await shop.carts["c"].keys.reduce(into: Set<UUID>()) { $0.insert($1) }
            #expect(kept == busy)
        }
    }

    @Test("If the cashier crashes during a charge, its successor repeats the charge with the same idempotency key")
    func crash() async throws {
        try await TestShop.run { shop in
            for name in shop.cluster.names { _ = try await shop.cluster[name].coordination() }
            let (attempts, provider) = AsyncStream.makeStream(of: UUID.self)
            var attempt = attempts.makeAsyncIterator()
            let stuck = try await Cashier(on: shop.cluster["a"], payments: shop.payments["a"]) { payment in
                provider.yield(payment.id)
                try await Task.sleep(for: hour)
                return true
            }
            let successor = try await Cashier(on: shop.cluster["b"], payments: shop.payments["b"]) { payment in
                provider.yield(payment.id)
                return true
            }
            let cart = try await shop.carts["c"][shop.cart(with: "pot")]
            let changes = try await cart.changes
            try await cart.checkOut(card: "visa")

            async let _ = stuck.work()
            let first = await attempt.next()
            async let _ = successor.work()
            try await shop.cluster.crash(["a"])
            #expect(await attempt.next() == first)
            #expect(try await changes.through(.became(status: .paid)).count == 3)
            #expect(try await shop.payments["c"].revenue() == 20)
        }
    }

    @Test("A rolling upgrade migrates the carts, and a checkout goes on through it")
    func upgrade() async throws {
        try await TestShop.run { shop in
            let open = try await shop.cart(with: "pot")
            let paying = try await shop.cart(with: "tea")
            try await shop.carts["a"][paying].checkOut(card: "visa")

            let carts = try await shop.cluster.upgrade(shop.carts) {
                SecondRelease.Cart(actorSystem: $0)
            } afterEach: { node, carts in
                try await carts[node][open].add("tea")
            }
            try await carts["a"][open].addGift("cup")
            #expect(try await carts["b"][open].contents().items == ["pot", "tea", "tea", "tea", "cup"])
            #expect(try await carts["b"][open].gifts() == ["cup"])
            try await shop.settleNext(isPaid: true)
            #expect(try await carts["c"][paying].contents() == CartContents(items: ["tea"], status: .paid))
        }
    }
}
