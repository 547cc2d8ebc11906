import Lockstep
import Synchronization

/// The connections between the nodes of a ``TestCluster``, which a partition closes and refuses.
final class TestNetwork: Sendable {
    private struct Connection {
        let caller: NodeAddress
        let callee: NodeAddress
        let close: @Sendable () async -> Void
    }

    private struct State {
        /// The nodes that reach only each other.
        var isolated: Set<NodeAddress> = []
        var connections: [Connection] = []

        func allows(_ connection: Connection) -> Bool {
            isolated.contains(connection.caller) == isolated.contains(connection.callee)
        }
    }

    private let state = Mutex(State())

    /// The addresses of the nodes that reach only each other.
    var isolated: Set<NodeAddress> { state.withLock(\.isolated) }

    /// Returns the filter for the connections that one node makes.
    func filter(for caller: NodeAddress) -> ConnectionFilter {
        { [self] callee, close in
            let connection = Connection(caller: caller, callee: callee, close: close)
            return state.withLock { state in
                guard state.allows(connection) else { return false }
                state.connections.append(connection)
                return true
            }
        }
    }

    /// Forgets all connections, which would otherwise keep the memory of their nodes.
    func end() { state.withLock { $0.connections = [] } }

    /// Separates some nodes from the others, in place of any earlier partition. Returns when their connections are closed.
    func isolate(_ nodes: Set<NodeAddress>) async {
        let cut = state.withLock { state in
            state.isolated = nodes
            let all = state.connections
            state.connections = all.filter(state.allows)
            return all.filter { !state.allows($0) }
        }
        for connection in cut { await connection.close() }
    }
}
