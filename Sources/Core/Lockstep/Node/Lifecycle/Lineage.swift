import Synchronization

/// The objects that have had one task in the incarnations of a node, as far as they are still referenced.
///
/// Each of them is pointed at the latest. A chain from one to the next would keep the memory of every incarnation.
final class Lineage<Object: AnyObject & Sendable>: Sendable {
    private struct Ancestor {
        weak var object: Object?
    }

    /// The latest object is held strongly: a weak reference would make each retain and release of it slow, and a fifth of the
    /// rate of calls was lost to that.
    private let state: Mutex<(latest: Object, ancestors: [Ancestor])>

    init(_ first: Object) { state = Mutex((first, [])) }

    /// Adds the object of a new incarnation, and returns the earlier objects.
    func add(_ latest: Object) -> [Object] {
        state.withLock { state in
            let earlier = state.ancestors.compactMap(\.object) + [state.latest]
            state = (latest, earlier.map { Ancestor(object: $0) })
            return earlier
        }
    }
}
