import DequeModule
import LockstepStore
import NIOCore

/// The clients of this node whose commands block, in the order in which they began to wait.
///
/// A shard keeps no waiting command. It only announces that a key has changed, and the node then repeats commands for that key. So an
/// element is never handed to a client whose node has died while it waited.
@RedisLoop
final class Waiters {
    @RedisLoop
    final class Waiter {
        /// The ways in which `CLIENT UNBLOCK` ends a wait.
        enum Interruption {
            case timeout
            case error
        }

        let keys: Set<Key>
        fileprivate let interest: Interest
        let signal = Signal()
        /// True if the command must be repeated.
        var isWoken = false
        /// True if a wake-up was ever spent on this waiter.
        fileprivate var wasWoken = false
        /// True once the command has found nothing.
        var isBlocked = false
        /// The reply that `CLIENT UNBLOCK` has chosen; nil if the wait was not interrupted.
        var interruption: Interruption?

        fileprivate init(_ keys: Set<Key>, _ interest: Interest) {
            self.keys = keys
            self.interest = interest
        }

        fileprivate func wake() {
            isWoken = true
            wasWoken = true
            signal.send()
        }
    }

    /// The waiters of a key with the same interest compete for its elements. Only readers without a group take nothing away.
    struct Interest: Hashable {
        let kind: ValueKind
        let group: ByteString?

        fileprivate var isShared: Bool { kind == .stream && group == nil }
    }

    private struct Queue {
        var waiters: Deque<Waiter> = []
        /// The time at which any of the waiters has last asked the shard.
        var lastRenewal = NIODeadline.now()
    }

    private var queues: [Key: [Interest: Queue]] = [:]

    /// The number of keys for which clients wait.
    var keyCount: Int { queues.count }

    /// Adds a waiter. That must happen before its first attempt, because a wake-up may overtake the answer to that attempt.
    func add(for keys: Set<Key>, _ interest: Interest) -> Waiter {
        let waiter = Waiter(keys, interest)
        for key in keys { queues[key, default: [:]][interest, default: Queue()].waiters.append(waiter) }
        return waiter
    }

    func remove(_ waiter: Waiter) {
        let interest = waiter.interest
        for key in waiter.keys {
            guard var queue = queues[key]?.removeValue(forKey: interest) else { continue }
            if let index = queue.waiters.last === waiter
                ? queue.waiters.count - 1 : queue.waiters.firstIndex(where: { $0 === waiter })
            {
                queue.waiters.remove(at: index)
            }
            // The waiter may have left an element, or have found a change whose wake-up was lost.
            if waiter.wasWoken, !interest.isShared { queue.waiters.first?.wake() }
            if !queue.waiters.isEmpty { queues[key]?[interest] = queue }
            if queues[key]?.isEmpty == true { queues[key] = nil }
        }
    }

    /// Wakes a waiter so that its shard goes on announcing its keys, unless a competing waiter has seen to that within an interval.
    func renew(_ waiter: Waiter, every interval: TimeAmount) {
        let isDue = waiter.keys.contains { key in
            queues[key]?[waiter.interest].map { $0.lastRenewal + interval <= .now() } == true
        }
        guard isDue || waiter.interest.isShared else { return }
        for key in waiter.keys { queues[key]?[waiter.interest]?.lastRenewal = .now() }
        waiter.wake()
    }

    /// Wakes as many waiters as a key has elements. At any change of a stream, one consumer of each group wakes, and all other readers.
    func wake(for key: Key, holding kind: ValueKind?, count: Int) {
        for (interest, queue) in queues[key] ?? [:] where interest.kind == kind || interest.kind == .stream {
            let woken = interest.isShared ? queue.waiters.count : interest.kind == .stream ? 1 : count
            for waiter in queue.waiters.prefix(woken) { waiter.wake() }
        }
    }

    func wakeAll() {
        for queue in queues.values.flatMap(\.values) { for waiter in queue.waiters { waiter.wake() } }
    }
}
