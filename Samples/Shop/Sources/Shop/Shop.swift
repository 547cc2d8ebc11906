import Foundation
import Hummingbird
import LockstepServiceLifecycle
import LockstepShards
import Logging
import ShopActors

#if Release2
    typealias Cart = SecondRelease.Cart
#endif

/// One member of the shop: replicas of the actors, the checkouts and a web server.
@main
struct Shop {
    let node: Node
    let carts: Cart.Sharded
    let items: Item.Sharded
    let till: Till.Handle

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
            till: node.host("till", options: durable) { Till(actorSystem: $0) })
        try await hostCheckouts(
            on: node, options: durable, items: shop.items, till: shop.till, provider: PretendProvider()
        ) {
            try await shop.carts[$0].advance(to: $1)
        }

        // On SIGTERM the web server stops first, and then the node leaves.
        let application = Application(
            router: shop.router(), configuration: .init(address: .hostname("127.0.0.1", port: port)),
            services: [NodeService(node)], logger: logger)
        try await application.runService()
    }
}
