import Dispatch
import Lockstep

/// The orders that a launcher has not taken yet.
struct LauncherState: Role {
    let hello: Hello
    var outbox: [Packet] = []
    /// The list is empty for a launcher without stages.
    var orders: [LaunchOrder]?

    var hasNews: Bool { orders != nil }

    mutating func receive(_ packet: Packet, at time: Int64) {
        if case .orders(let next) = packet.message { orders = Array(((orders ?? []) + next).suffix(4096)) }
    }

    func disconnect() {}

    func tick(at time: Int64, obstacle: String?) {}
}

/// A connection on which a process learns how many workers it is to run, and which of them it is to kill.
package final class Launcher: Sendable {
    private let uplink: Uplink<LauncherState>
    private let queue = DispatchQueue(label: "lockstep-launcher")

    /// - Parameter id: A random number, which the launcher's workers have in their ``Launched``.
    package init(of graph: Graph, stages: [Int], id: UInt64, _ client: Client) throws {
        uplink = try Uplink(LauncherState(hello: .launcher(graph, stages: stages, id: id)), of: client)
    }

    /// Waits for the next orders. Cancelling the task closes the launcher.
    package func nextOrders() async throws -> [LaunchOrder] {
        try await uplink.wait(on: queue) { [uplink] in
            try uplink.wait(until: .max) { $0.orders.take() }
        }
    }

    package func close() { uplink.close() }
}
