@_spi(Services) import LockstepShards
import LockstepTesting
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepEngine

/// A mail server that is down at first, so that effects stay pending.
private final class Mail: Sendable {
    struct Down: Error {}

    let isUp = Atomic(false)
    let sent = Mutex<Set<SecondShop.Shop.Effect>>([])

    func send(_ effect: SecondShop.Shop.Effect) throws {
        guard isUp.load(ordering: .relaxed) else { throw Down() }
        sent.withLock { _ = $0.insert(effect) }
    }
}

/// An actor that only one of the two releases hosts.
@Replicated
distributed actor Vouchers {
    private var balances = KeyedMap<String, Int>()

    @Keyed(by: "account")
    distributed func deposit(_ amount: Int, to account: String) -> Int {
        balances[account, default: 0] += amount
        return balances[account, default: 0]
    }
}

/// Three members of a shop. The first release also hosts the group "dropped", and the second the group "added".
private final class ShopCluster {
    let items = (0..<6).map { "item-\($0)" }
    private let cluster: TestCluster
    /// Nil for an ordinary group.
    private let shards: Int?
    private let isDurable: Bool
    private let mail = Mail()
    private(set) var old: [any FirstShopCalls] = []
    private(set) var new: [any SecondShopCalls] = []
    private var added: Vouchers.Sharded?

    init(_ cluster: TestCluster, shards: Int?, isDurable: Bool = true) {
        self.cluster = cluster
        self.shards = shards
        self.isDurable = isDurable
    }

    private func options(ofRelease release: UInt64) -> GroupOptions {
        var options = GroupOptions(durability: isDurable ? .everyMember : .inMemory)
        options.build = release
        options.auditInterval = 2
        return options
    }

    private func hostFirst(on node: Node) async throws -> any FirstShopCalls {
        let options = options(ofRelease: 1)
        let make: @Sendable (LockstepSystem) -> FirstShop.Shop = { FirstShop.Shop(actorSystem: $0) }
        let perform: @Sendable (FirstShop.Shop.Effect, EffectID) throws -> Void = { _, _ in throw Mail.Down() }
        _ = try await node.host("dropped", options: options) { Vouchers(actorSystem: $0) }
        guard let shards else { return try await node.host("shop", options: options, performing: perform, make) }
        return try await node.host("shop", shards: shards, options: options, performing: perform, make)
    }

    private func hostSecond(on node: Node) async throws -> any SecondShopCalls {
        let options = options(ofRelease: 2)
        let make: @Sendable (LockstepSystem) -> SecondShop.Shop = { SecondShop.Shop(actorSystem: $0) }
        let perform: @Sendable (SecondShop.Shop.Effect, EffectID) throws -> Void = { [mail] effect, _ in
            try mail.send(effect)
        }
        added = try await node.host("added", shards: shards ?? 1, options: options) { Vouchers(actorSystem: $0) }
        defer { node.lifecycle.incarnation.hosting.noteRunning() }
        guard let shards else { return try await node.host("shop", options: options, performing: perform, make) }
        return try await node.host("shop", shards: shards, options: options, performing: perform, make)
    }

    /// Gives each item 10 pieces, a timer and an effect. These are in a snapshot on "a" and in the log on the other members.
    func begin() async throws {
        for name in cluster.names {
            old.append(try await hostFirst(on: cluster[name]))
            try cluster[name].lifecycle.incarnation.hosting.noteRunning()
        }
        try await old[0].clear("gone")
        for shop in old { try await takeSnapshots(shop) }
        for item in items {
            try await old[0].receive(12, of: item)
            try await old[1].plan(item)
        }
        try await takeSnapshots(old[0])
        for item in items {
            try await old[2].move(from: item, to: "heap")
            try await old[0].take(1, of: item)
        }
        try await old[0].place(FirstShop.Order(status: .paid, payments: [.card(number: 7)]), for: items)
    }

    private func takeSnapshots(_ shop: any FirstShopCalls) async throws {
        guard isDurable else { return }
        for index in 0..<(shards ?? 1) {
            let shard = try await (shop as? FirstShop.Shop.Sharded)?.shards.shard(index)
            let handle = try #require(shard ?? shop as? FirstShop.Shop.Handle)
            try await handle.group.wait { _ in true }
            try await handle.group.takeSnapshot()
        }
    }

    func upgrade(_ name: String) async throws {
        try await cluster[name].leave()
        try await cluster.start([name])
        new.append(try await hostSecond(on: cluster[name]))
        try await waitUntilReady()
    }

    func restartAll() async throws {
        for name in cluster.names { try await cluster[name].leave() }
        try await cluster.restart()
        new = []
        for name in cluster.names { new.append(try await hostSecond(on: cluster[name])) }
        try await waitUntilReady()
    }

    /// Keeps a member silent until "b" has gone on without it and `body` has run.
    func pause(_ name: String, during body: () async throws -> Void) async throws {
        try await cluster.partition([name])
        while try cluster["b"].membership.view.members.count != 2 { try await Task.sleep(for: .milliseconds(10)) }
        try await body()
        try await cluster.heal()
        try await waitUntilReady()
    }

    private func waitUntilReady() async throws {
        for name in cluster.names {
            while try await cluster[name].report().notReady != nil { try await Task.sleep(for: .milliseconds(20)) }
        }
    }

    func expectEqualReplicas() async throws {
        for index in 0..<(shards ?? 1) {
            // Messages between shards may still run, so the hashes are taken until they are of one version.
            var hashes: Set<UInt64> = []
            for _ in 0..<50 where hashes.count != 1 {
                hashes = []
                for shop in new {
                    let shard = try await (shop as? SecondShop.Shop.Sharded)?.shards.shard(index)
                    let handle = try #require(shard ?? shop as? SecondShop.Shop.Handle)
                    try await handle.group.wait { _ in true }
                    hashes.insert(try await handle.group.stateHash())
                }
            }
            #expect(hashes.count == 1)
        }
        for name in cluster.names {
            for group in try await cluster[name].status.groups { #expect(group.status?.divergence == nil) }
        }
    }

    /// Uses all that the second release has added.
    func useSecondRelease() async throws {
        let shop = new[0]
        try await shop.receive(2, of: "new", times: 3, note: "crate")
        try await shop.unpack(SecondShop.Batch(count: 11), of: "new")
        try await shop.move(2, from: "new", to: "heap")
        try await shop.withdraw(99, of: "new")
        try await shop.place(Self.refund, for: ["new", "heap"])
        #expect(try await shop.ship("new") == 1)
        #expect(try await added?.deposit(1, to: "ann") == 1)
        try await cluster["a"].delete("dropped")
    }

    private static let refund = SecondShop.Order(status: .refunded, payments: [.voucher("gift")], note: "late")

    /// Lets the timers and effects run, and checks the work of both releases.
    func finish(planned: [String]) async throws {
        mail.isUp.store(true, ordering: .relaxed)
        if isDurable { try await restartAll() }
        while mail.sent.withLock(\.count) < planned.count { try await Task.sleep(for: .milliseconds(20)) }
        #expect(mail.sent.withLock { $0 } == Set(planned.map { .mail(to: $0, priority: .normal) }))
        try await cluster.advanceClock(by: .seconds(3601))
        for shop in new {
            for item in planned { #expect(try await shop.quantity(of: item, times: 1) == 110) }
            #expect(
                try await shop.order(for: items[0]) == SecondShop.Order(status: .paid, payments: [.card(number: 7)]))
            #expect(try await shop.quantity(of: "new", times: 2) == 30)
            #expect(try await shop.order(for: "heap") == Self.refund)
        }
        #expect(try await new[1].ship("new") == 2)
        #expect(try await added?.deposit(1, to: "ann") == 2)
    }
}

@Suite("The recipes of the article on evolution", .timeLimit(.minutes(2)))
struct EvolutionRecipeTests {
    private func code(_ body: () async throws -> Void) async -> LockstepError.Code? {
        await #expect(throws: LockstepError.self) { try await body() }?.code
    }

    @Test(
        "An upgrade by a restart of all keeps the logged calls, the timers and the effects",
        arguments: [nil, 1, 3] as [Int?])
    func restartOfAll(shards: Int?) async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            let shop = ShopCluster(cluster, shards: shards)
            try await shop.begin()
            try await shop.restartAll()
            try await shop.expectEqualReplicas()
            try await shop.useSecondRelease()
            try await shop.finish(planned: shop.items)
        }
    }

    @Test(
        "An upgrade of one member at a time serves the old calls throughout, and the new calls at its end",
        arguments: [(nil, true), (1, true), (3, true), (3, false)] as [(Int?, Bool)])
    func rolling(shards: Int?, isDurable: Bool) async throws {
        try await withTestCluster(of: 3, durable: isDurable) { cluster in
            let shop = ShopCluster(cluster, shards: shards, isDurable: isDurable)
            try await shop.begin()
            try await shop.upgrade("a")
            let new = shop.new[0]
            let old = shop.old[1]
            try await new.plan("mixed")
            try await new.withdraw(5, of: "mixed")
            try await shop.pause("a") { try await old.receive(10, of: "mixed") }
            try await new.receive(4, of: "mixed", times: 1, note: nil)
            try await new.move(1, from: "heap", to: "mixed")
            try await new.place(SecondShop.Order(payments: [.cash]), for: ["mixed", "heap"])

            #expect(await code { _ = try await new.ship("mixed") } == .methodUnavailable)
            #expect(await code { try await old.clear("mixed") } == .methodUnavailable)
            #expect(await code { try await new.receive(1, of: "mixed", times: 2, note: nil) } == .methodUnavailable)
            for order in [SecondShop.Order(status: .refunded), SecondShop.Order(payments: [.cash, .voucher("gift")])] {
                #expect(await code { try await new.place(order, for: shop.items) } == .methodUnavailable)
            }
            #expect(await code { try await new.unpack(SecondShop.Batch(count: 11), of: "mixed") } == .decodingFailed)
            #expect(try await [old.quantity(of: "mixed"), new.quantity(of: "mixed", times: 1)] == [10, 10])

            try await shop.upgrade("b")
            try await shop.upgrade("c")
            try await shop.expectEqualReplicas()
            try await shop.useSecondRelease()
            try await shop.finish(planned: shop.items + ["mixed"])
        }
    }
}
