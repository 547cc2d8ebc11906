import Lockstep
import Synchronization

/// A group that every node of a ``TestCluster`` hosts, also after a restart.
public final class TestGroup<Replica: ReplicatedActor>: Sendable {
    private let id: GroupID
    private let handles = Mutex<[String: Replica.Handle]>([:])

    init(_ id: GroupID) { self.id = id }

    /// The handle that calls the group through a node. A restart of the node replaces its handle, so do not keep one.
    ///
    /// - Throws: ``TestClusterError`` if no node of this name has hosted the group.
    public subscript(node: String) -> Replica.Handle {
        get throws {
            guard let handle = handles.withLock({ $0[node] }) else {
                throw TestClusterError("No node \"\(node)\" has hosted \"\(id)\". Name a node that was started.")
            }
            return handle
        }
    }

    func note(_ handle: Replica.Handle, on node: String) { handles.withLock { $0[node] = handle } }
}
