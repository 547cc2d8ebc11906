import LockstepStore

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
        let kind: ValueKind
        let signal = Signal()
        /// True if the command must be repeated.
        var isWoken = false
        /// True if a wake-up was ever spent on this waiter.
        fileprivate var wasWoken = false
        /// True once the command has found nothing.
        var isBlocked = false
        /// The reply that `CLIENT UNBLOCK` has chosen; nil if the wait was not interrupted.
        var interruption: Interruption?

        fileprivate init(_ keys: Set<Key>, _ kind: ValueKind) {
            self.keys = keys
            self.kind = kind
        }

        fileprivate func wake() {
            isWoken = true
            wasWoken = true
            signal.send()
        }
    }

    private var queues: [Key: [Waiter]] = [:]

    /// The number of keys for which clients wait.
    var keyCount: Int { queues.count }

    /// Adds a waiter. That must happen before its first attempt, because a wake-up may overtake the answer to that attempt.
    func add(for keys: Set<Key>, holding kind: ValueKind) -> Waiter {
        let waiter = Waiter(keys, kind)
        for key in keys { queues[key, default: []].append(waiter) }
        return waiter
    }

    func remove(_ waiter: Waiter) {
        for key in waiter.keys {
            queues[key]?.removeAll { $0 === waiter }
            if queues[key]?.isEmpty == true { queues[key] = nil }
            // The waiter may have left the element for which it was woken.
            if waiter.wasWoken, waiter.kind != .stream { wake(for: key, holding: waiter.kind, count: 1) }
        }
    }

    /// Wakes as many waiters as a key has elements. The readers of a stream all wake at any change, because they take nothing away.
    func wake(for key: Key, holding kind: ValueKind?, count: Int) {
        var left = count
        for waiter in queues[key, default: []] {
            if waiter.kind == .stream {
                waiter.wake()
            } else if waiter.kind == kind, left > 0 {
                waiter.wake()
                left -= 1
            }
        }
    }

    func wakeAll() { for waiter in queues.values.joined() { waiter.wake() } }
}
