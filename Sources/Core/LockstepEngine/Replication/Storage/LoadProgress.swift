import Synchronization

/// The progress of a replica in loading a snapshot and the entries after it.
package final class LoadProgress: Sendable {
    private let began = now()
    private let total: Int
    private let done = Atomic<Int>(0)
    /// Returns true if the replica was given up. The load must then stop, because it keeps the data directory locked.
    let isAbandoned: @Sendable () -> Bool

    init(of bytes: Int, isAbandoned: @escaping @Sendable () -> Bool) {
        total = max(bytes, 1)
        self.isAbandoned = isAbandoned
    }

    func add(_ bytes: Int) { done.add(bytes, ordering: .relaxed) }

    var status: GroupStatus.Load {
        GroupStatus.Load(
            bytes: total, fraction: min(1, Double(done.load(ordering: .relaxed)) / Double(total)),
            duration: .nanoseconds(now() - began))
    }
}
