import Lockstep
import LockstepKafka
import LockstepStreams

struct Order: Codable {
    let price: Int32
}

struct Unreadable: Error, Codable { let gap: Gap }

/// Adds up the prices of the orders. The stream calls it once for each record, whichever client has written the record.
@Replicated
distributed actor Revenue: StreamReceiver {
    private var sum = 0

    distributed func receive(_ delivery: StreamDelivery) throws {
        switch delivery.event(as: Order.self) {
        case .record(let order): sum &+= Int(order.value.price)
        // The node logs the error, and the next record follows.
        case .missed(let gap): throw Unreadable(gap: gap)
        }
    }

    @Query distributed func total() -> Int { sum }
}

@main
enum Orders {
    static func main() async throws {
        guard CommandLine.arguments.count == 3, let port = Int(CommandLine.arguments[2]) else {
            return print("usage: Orders NAME PORT")
        }
        let name = CommandLine.arguments[1]
        let node = try await Node.join(
            NodeConfiguration(cluster: "orders", name: name, expecting: 3, dataDirectory: "data/\(name)"))
        let revenue = try await node.host("revenue", options: GroupOptions(durability: .everyMember)) {
            Revenue(actorSystem: $0)
        }
        let streams = try await node.streams()
        let orders = try await streams.stream(
            "orders", of: Order.self, partitions: 4, retention: Retention(bytes: 10 << 20))
        try await orders.addConsumer("revenue", calling: revenue)
        let server = try await KafkaServer(
            serving: streams, on: node, PortConfiguration(listen: NodeAddress("127.0.0.1", port: port)))
        Task {
            var last: Int?
            while true {
                last = try await revenue.wait(timeout: .seconds(86_400)) {
                    let total = try await $0.total()
                    return total == last ? nil : total
                }
                print("The revenue is \(last ?? 0).")
            }
        }
        try await node.run()
        await server.close()
    }
}
