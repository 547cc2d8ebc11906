import Lockstep
import Synchronization

/// A release of an actor that the nodes of a ``TestCluster`` host, also after a restart.
///
/// `Handle` is the actor's `Handle`, or its `Sharded` if the actor is hosted in shards.
public final class TestGroup<Handle: Sendable>: Sendable {
    package let settings: TestHosting.Settings
    private let handles = Mutex<[String: Handle]>([:])

    package init(_ settings: TestHosting.Settings) { self.settings = settings }

    /// The handle that calls the group through a node. A restart of the node replaces its handle, so do not keep one.
    ///
    /// - Throws: ``TestClusterError`` if no node of this name has hosted the group, or if the node has another release.
    public subscript(node: String) -> Handle {
        get throws {
            guard let handle = handles.withLock({ $0[node] }) else {
                throw TestClusterError(
                    """
                    No node "\(node)" hosts this release of "\(settings.id)". Name a node that was started. After an upgrade, use \
                    the group that `upgrade` has returned.
                    """)
            }
            return handle
        }
    }

    package func note(_ handle: Handle?, on node: String) { handles.withLock { $0[node] = handle } }
}
