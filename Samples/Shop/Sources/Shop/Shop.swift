import Foundation
import Hummingbird
import LockstepServiceLifecycle
import LockstepShards
import Logging
import ServiceLifecycle
import ShopActors

#if Release2
    typealias Cart = SecondRelease.Cart
#endif

/// One member of the shop: replicas of the actors, a cashier and a web server.
@main
struct Shop {
    let node: Node
    let carts: Cart.Sharded
    let items: Item.Sharded
    let payments: Payments.Handle

    static func main() async {
        let arguments = CommandLine.arguments
        guard arguments.count == 3, let port = UInt16(arguments[2]) else {
            print("Usage: Shop NAME PORT")
            exit(64)
        }
        do {
            try await serve(as: arguments[1], port: Int(port))
        } catch {
            print(error)
            exit((error as? LockstepError)?.exitCode ?? 1)
        }
    }

    private static func serve(as name: String, port: Int) async throws {
        let logger = Logger(label: name)
        let configuration = NodeConfiguration(cluster: "shop", name: name, expecting: 3, dataDirectory: "data/\(name)")
        let node = try await Node.join(configuration, logger: logger)
        let durable = GroupOptions(durability: .everyMember)
        let shop = try await Shop(
            node: node,
            carts: node.host("carts", options: durable) { Cart(actorSystem: $0) },
            items: node.host("items", options: durable) { Item(actorSystem: $0) },
            payments: node.host("payments", options: durable) { Payments(actorSystem: $0) })
        let cashier = try await Cashier(on: node, payments: shop.payments, charge: PretendProvider.charge)

        // On SIGTERM the web server stops first, then the cashier, and the node leaves last.
        let application = Application(
            router: shop.router(), configuration: .init(address: .hostname("127.0.0.1", port: port)),
            services: [NodeService(node), CashierService(cashier: cashier)], logger: logger)
        try await application.runService()
    }
}

private struct CashierService: Service {
    let cashier: Cashier

    func run() async throws {
        do {
            try await cancelWhenGracefulShutdown(cashier.work)
        } catch is CancellationError {
            // The member is shutting down, and another cashier takes over.
        }
    }
}
