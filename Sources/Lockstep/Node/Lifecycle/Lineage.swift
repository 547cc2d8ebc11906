import Synchronization

/// The objects that have had one task in the incarnations of a node, as far as they are still referenced.
///
/// Each of them is pointed at the latest. A chain from one to the next would keep the memory of every incarnation.
final class Lineage<Object: AnyObject & Sendable>: Sendable {
    private struct Ancestor {
        weak var object: Object?
    }

    private let ancestors: Mutex<[Ancestor]>

    init(_ first: Object) { ancestors = Mutex([Ancestor(object: first)]) }

    /// Adds the object of a new incarnation, and returns the earlier objects.
    func add(_ latest: Object) -> [Object] {
        ancestors.withLock { ancestors in
            let earlier = ancestors.compactMap(\.object)
            ancestors = (earlier + [latest]).map { Ancestor(object: $0) }
            return earlier
        }
    }
}
