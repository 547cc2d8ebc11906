@_spi(Services) import LockstepShards

/// The first release of a shop.
enum FirstShop {
    enum Status: String, Codable, Sendable { case open, paid }

    @Wire enum Payment: Codable, Sendable { case cash, card(number: Int) }

    struct Order: Codable, Sendable {
        var status = Status.open
        var payments: [Payment] = []
    }

    struct Batch: Codable, Sendable {
        struct TooMany: Error {}

        let count: Int

        init(from decoder: any Decoder) throws {
            count = try decoder.container(keyedBy: CodingKeys.self).decode(Int.self, forKey: .count)
            if count > 10 { throw TooMany() }
        }
    }

    @Replicated
    distributed actor Shop {
        enum Effect: Codable, Sendable { case mail(to: String) }

        private var stock = KeyedMap<String, Int>()
        private var orders = KeyedMap<String, Order>()
        @PerShard private var receipts = 0

        @Keyed(by: "item") distributed func receive(_ quantity: Int, of item: String) {
            stock[item, default: 0] += quantity
            receipts += 1
        }

        @Keyed(by: "source", "target") distributed func move(from source: String, to target: String) {
            stock[source, default: 0] -= 1
            stock[target, default: 0] += 1
        }

        @Keyed(by: "item") distributed func plan(_ item: String) throws {
            timer(after: .seconds(3600)).receive(100, of: item)
            perform(.mail(to: item))
        }

        @Keyed(by: "item") distributed func take(_ quantity: Int, of item: String) {
            stock[item, default: 0] -= quantity
        }

        @Keyed(by: "item") distributed func unpack(_ batch: Batch, of item: String) {
            stock[item, default: 0] += batch.count
        }

        @Keyed(by: "items") distributed func place(_ order: Order, for items: [String]) {
            for item in items { orders[item] = order }
        }

        @Keyed(by: "item") distributed func clear(_ item: String) { stock[item] = nil }

        @Keyed(by: "item") @Query distributed func quantity(of item: String) -> Int { stock[item] ?? 0 }

        @Keyed(by: "item") @Query distributed func order(for item: String) -> Order? { orders[item] }
    }
}

/// The next release, which follows each recipe of the article on evolution except for migrations.
enum SecondShop {
    enum Status: String, Codable, Sendable { case open, refunded, paid }

    @Wire enum Payment: Codable, Sendable, Equatable { case cash, voucher(String), card(number: Int) }

    struct Order: Codable, Sendable, Equatable {
        var status = Status.open
        var payments: [Payment] = []
        var note: String?
    }

    struct Batch: Codable, Sendable { let count: Int }

    @Replicated(level: 2)
    distributed actor Shop {
        enum Effect: Codable, Sendable, Hashable {
            enum Priority: Codable { case normal, high }

            case mail(to: String, priority: Priority = .normal)
        }

        @Renamed(from: "stock") private var pieces = KeyedMap<String, Int>()
        private var orders = KeyedMap<String, Order>()
        @PerShard private var shipments = 0

        @Migration(to: 2) private static func dropReceipts(_ state: inout SavedState) throws {}

        @Keyed(by: "item") distributed func receive(
            _ quantity: Int, of item: String, times: Int = 1, note: String? = nil
        ) {
            pieces[item, default: 0] += quantity * times
        }

        @Keyed(by: "source", "target") distributed func move(_ count: Int = 1, from source: String, to target: String) {
            pieces[source, default: 0] -= count
            pieces[target, default: 0] += count
        }

        @Keyed(by: "item") distributed func plan(_ item: String) throws {
            timer(after: .seconds(3600)).receive(100, of: item)
            perform(.mail(to: item))
        }

        @Renamed(from: "take(_:of:)") @Keyed(by: "item")
        distributed func withdraw(_ quantity: Int, of item: String) {
            let rest = pieces[item, default: 0] - quantity
            if context.level >= 2, rest < 0 { return }
            pieces[item] = rest
        }

        @Keyed(by: "item") distributed func unpack(_ batch: Batch, of item: String) {
            pieces[item, default: 0] += batch.count
        }

        @Keyed(by: "items") distributed func place(_ order: Order, for items: [String]) {
            for item in items { orders[item] = order }
        }

        @Since(2) @Keyed(by: "item") distributed func ship(_ item: String) -> Int {
            shipments += 1
            return shipments
        }

        @Keyed(by: "item") @Query distributed func quantity(of item: String, times: Int = 1) -> Int {
            (pieces[item] ?? 0) * times
        }

        @Keyed(by: "item") @Query distributed func order(for item: String) -> Order? { orders[item] }
    }
}

/// The calls of the first release, with or without shards.
protocol FirstShopCalls: Sendable {
    nonisolated(nonsending) func receive(_ quantity: Int, of item: String) async throws
    nonisolated(nonsending) func move(from source: String, to target: String) async throws
    nonisolated(nonsending) func plan(_ item: String) async throws
    nonisolated(nonsending) func take(_ quantity: Int, of item: String) async throws
    nonisolated(nonsending) func place(_ order: FirstShop.Order, for items: [String]) async throws
    nonisolated(nonsending) func clear(_ item: String) async throws
    nonisolated(nonsending) func quantity(of item: String) async throws -> Int
}

/// The calls of the second release, with or without shards.
protocol SecondShopCalls: Sendable {
    nonisolated(nonsending) func receive(_ quantity: Int, of item: String, times: Int, note: String?) async throws
    nonisolated(nonsending) func move(_ count: Int, from source: String, to target: String) async throws
    nonisolated(nonsending) func plan(_ item: String) async throws
    nonisolated(nonsending) func withdraw(_ quantity: Int, of item: String) async throws
    nonisolated(nonsending) func unpack(_ batch: SecondShop.Batch, of item: String) async throws
    nonisolated(nonsending) func place(_ order: SecondShop.Order, for items: [String]) async throws
    nonisolated(nonsending) func ship(_ item: String) async throws -> Int
    nonisolated(nonsending) func quantity(of item: String, times: Int) async throws -> Int
    nonisolated(nonsending) func order(for item: String) async throws -> SecondShop.Order?
}

extension FirstShop.Shop.Handle: FirstShopCalls {}
extension FirstShop.Shop.Sharded: FirstShopCalls {}
extension SecondShop.Shop.Handle: SecondShopCalls {}
extension SecondShop.Shop.Sharded: SecondShopCalls {}
