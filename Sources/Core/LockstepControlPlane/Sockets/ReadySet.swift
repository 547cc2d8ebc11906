import CLockstep
import Glibc

/// A set of descriptors that the kernel reports as ready without scanning them all, as `poll` does. It belongs to one
/// thread.
final class ReadySet {
    let descriptor: Descriptor
    /// The descriptors and events now watched, by key.
    private var watched: [UInt64: Watched] = [:]
    private var keys = [UInt64](repeating: 0, count: 64)
    private var yields = YieldPolicy()

    init() throws(RendezvousError) {
        descriptor = try Descriptor(lockstep_ready_make(), of: "epoll_create1")
    }

    /// Watches `wanted` under `key`, replacing the key's previous entry. A descriptor must be removed before it is
    /// closed. Returns false if the kernel has no room.
    func watch(_ wanted: Watched?, as key: UInt64) -> Bool {
        let former = watched[key]
        guard wanted != former else { return true }
        watched[key] = nil
        if let former, former.number != wanted?.number {
            _ = lockstep_ready_watch(descriptor.number, former.number, 0, key)
        }
        guard let wanted else { return true }
        guard lockstep_ready_watch(descriptor.number, wanted.number, wanted.events, key) == 0 else { return false }
        watched[key] = wanted
        return true
    }

    /// Sleeps until one of the descriptors is ready or the deadline passes, and returns the keys of some ready
    /// descriptors, in ascending order.
    func wait(until deadline: Int64?) -> ArraySlice<UInt64> {
        var count: Int32
        // Unlike `poll`, this wait fails after a SIGSTOP. The loop must read its peers before it finds them silent.
        repeat {
            let limit = Int64(milliseconds(until: deadline)) * 1_000_000
            count = lockstep_ready_wait(descriptor.number, &keys, Int32(keys.count), limit)
        } while count == -EINTR
        // A failing wait must not become a busy loop.
        if count < 0 { usleep(10_000) }
        if count > 1 { keys[..<Int(count)].sort() }
        return keys.prefix(max(0, Int(count)))
    }

    /// Does the same as ``wait(until:)``, but stays awake for the first nanoseconds.
    func wait(until deadline: Int64?, pollingFor time: Int64) -> ArraySlice<UInt64> {
        var ready: ArraySlice<UInt64>?
        yields.poll(for: time) {
            if case let keys = wait(until: 0), !keys.isEmpty { ready = keys }
            return ready != nil
        }
        return ready ?? wait(until: deadline)
    }

    /// A descriptor and the events that it is watched for.
    struct Watched: Equatable {
        let number: Int32
        let events: UInt32

        /// Takes the descriptor and events of a poll entry; nil if the entry requests nothing.
        init?(_ polled: pollfd) {
            guard polled.fd >= 0, polled.events > 0 else { return nil }
            number = polled.fd
            events = UInt32(polled.events)
        }
    }
}
