import LockstepStorage
import LockstepTesting
import Testing

struct Order: Codable, Equatable {
    let id: Int
    let customer: String
    let cents: Int
}

@Replicated
distributed actor Orders {
    private var orders = StoredMap<Int, Order>()
    private var byCustomer = StoredMap<KeyPair<String, Int>, Bool>()
    private var revenue = 0

    distributed func add(_ order: Order) {
        orders[order.id] = order
        byCustomer[KeyPair(order.customer, order.id)] = true
        revenue += order.cents
    }

    @Query distributed func page(from id: Int) -> [Order] { Array(orders[id...].values.prefix(100)) }

    @Query
    distributed func latest(of customer: String) -> [Order] {
        byCustomer[first: customer].reversed().prefix(10).compactMap { orders[$0.key.second] }
    }
}

func hostOrders(on node: Node) async throws -> Orders.Handle {
    try await node.host("orders", options: GroupOptions(durability: .everyMember)) { Orders(actorSystem: $0) }
}

@Suite("The article on stored maps", .timeLimit(.minutes(2)))
struct StorageRecipeTests {
    @Test("Orders are found by page and by customer, in memory and on disk")
    func orders() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let orders = try await hostOrders(on: cluster["a"])
            let all = (0..<4).map { Order(id: $0, customer: $0.isMultiple(of: 2) ? "al" : "alice", cents: 5) }
            for order in all {
                try await orders.add(order)
                if order.id == 1 { try await orders.group.takeSnapshot() }
            }
            #expect(try await orders.page(from: 1) == Array(all[1...]))
            #expect(try await orders.latest(of: "al") == [all[2], all[0]])
        }
    }
}
