import Synchronization

/// The permission of a node to run its durable groups while its mirror may be promoted. `docs/internals/mirror.md` has the rules.
package final class Fence: Sendable {
    /// The end of the permission, on the monotonic clock.
    package let end = Atomic<Int64>(.min)
    /// The error for new calls; nil while the node has the permission, or expects it.
    package let refusal = Mutex<LockstepError?>(nil)

    var isOpen: Bool { now() < end.load(ordering: .sequentiallyConsistent) }
}
