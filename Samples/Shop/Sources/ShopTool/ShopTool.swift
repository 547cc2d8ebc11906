import Foundation
import LockstepShards
import ShopActors

/// A client of the shop's cluster, for work on many carts.
@main
enum ShopTool {
    private struct BadInput: Error, CustomStringConvertible {
        let description: String
    }

    /// The most calls in flight. More calls would take memory, and gain no speed.
    private static let updatesMax = 4096
    private static let queriesMax = 256

    static func main() async {
        let arguments = CommandLine.arguments.dropFirst()
        do {
            switch (arguments.first, arguments.last.flatMap { Int($0) }) {
            case ("add", nil): try await withCarts(add)
            case ("list", nil): try await withCarts(list)
            case ("resize", let count?): try await withCarts { try await $0.shards.resize(to: count) }
            default: throw BadInput(description: "Usage: ShopTool add | list | resize SHARDS")
            }
        } catch {
            print(error)
            exit(1)
        }
    }

    private static func withCarts(_ body: @Sendable (Cart.Sharded) async throws -> Void) async throws {
        let client = try await Client.connect(ClientConfiguration(cluster: "shop"))
        try await body(client.shards(Cart.self, "carts"))
        await client.close()
    }

    /// Adds a piece for each line "CART ITEM" of the input. Each update runs exactly once, also when a member dies.
    private static func add(to carts: Cart.Sharded) async throws {
        var calls: ArraySlice<Call<Void>> = []
        while let line = readLine() {
            let words = line.split(separator: " ").map(String.init)
            guard words.count == 2, let cart = UUID(uuidString: words[0]) else {
                throw BadInput(description: "The line \"\(line)\" must have a UUID and an item.")
            }
            calls.append(try await carts[cart].pipeline.add(words[1]))
            if calls.count == updatesMax { try await calls.removeFirst().value }
        }
        for call in calls { try await call.value }
    }

    /// Prints a line "CART STATUS ITEM ..." for each cart.
    private static func list(_ carts: Cart.Sharded) async throws {
        try await withThrowingTaskGroup(of: String.self) { queries in
            var begun = 0
            for try await cart in carts.keys {
                queries.addTask {
                    let contents = try await carts[cart].contents()
                    return "\(cart) \(contents.status.rawValue) \(contents.items.joined(separator: " "))"
                }
                begun += 1
                if begun >= queriesMax, let line = try await queries.next() { print(line) }
            }
            for try await line in queries { print(line) }
        }
    }
}
