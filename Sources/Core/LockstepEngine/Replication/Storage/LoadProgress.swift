import Synchronization

/// The progress of a replica in loading a snapshot and the entries after it.
package final class LoadProgress: Sendable {
    private let began = now()
    private let total: Int
    private let done = Atomic<Int>(0)

    init(of bytes: Int) { total = max(bytes, 1) }

    func add(_ bytes: Int) { done.add(bytes, ordering: .relaxed) }

    var status: GroupStatus.Load {
        GroupStatus.Load(
            bytes: total, fraction: min(1, Double(done.load(ordering: .relaxed)) / Double(total)),
            duration: .nanoseconds(now() - began))
    }
}
