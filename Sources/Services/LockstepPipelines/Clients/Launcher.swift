import Dispatch
import Lockstep

/// A connection on which a process learns how many workers it is to run, and which of them it is to kill.
package final class Launcher: Sendable {
    private let connection: DispatcherConnection<LauncherState>
    private let queue = DispatchQueue(label: "lockstep-launcher")

    /// - Parameter id: A random number, which the launcher's workers have in their ``Launched``.
    package init(of graph: Graph, stages: [Int], id: UInt64, _ client: Client) throws {
        connection = try DispatcherConnection(
            LauncherState(hello: .launcher(graph, stages: stages, id: id)), of: client)
    }

    /// Waits for the next orders. Cancelling the task closes the launcher.
    package func nextOrders() async throws -> LaunchOrders {
        try await connection.wait(on: queue) { [connection] in
            try connection.wait(until: .max) { $0.orders.take() }
        }
    }

    package func close() { connection.close() }
}
