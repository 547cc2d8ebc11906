import CLockstep
import Glibc
import Synchronization

/// Reads the asynchronous events of a device, and fences the connections that an event has made useless, so that their
/// nodes reconnect without waiting for the device's timeout. It also frees peer regions that stay unused.
package final class VerbsMonitor: Sendable {
    /// The least time for which an unused peer region stays registered: enough for a peer to restart.
    private static let spareMilliseconds: Int32 = 30_000

    private struct Watched {
        weak var memory: VerbsMemory?
    }

    private let choice: RDMAChoice
    private let device: VerbsHandle
    private let descriptor: Int32
    private let pool: VerbsRegionPool
    private let waker: VerbsWaker
    private let watched = Mutex<[Watched]>([])
    private let isFailed = Atomic(false)

    init(
        _ choice: RDMAChoice, on device: VerbsHandle, _ pool: VerbsRegionPool, endingWith waker: VerbsWaker
    ) throws(FabricError) {
        let descriptor = lockstep_verbs_events(device.pointer)
        guard descriptor >= 0 else {
            throw .system(
                "The events of the RDMA device cannot be read", -descriptor, mend: "Load the device's driver again.")
        }
        self.choice = choice
        self.device = device
        self.descriptor = descriptor
        self.pool = pool
        self.waker = waker
    }

    /// True if the device was reset or removed, and must be opened again.
    package var hasDeviceFailed: Bool { isFailed.load(ordering: .relaxed) }

    /// Applies later events to the connections of a peer.
    func watch(_ memory: VerbsMemory) {
        watched.withLock { watched in
            watched.removeAll { $0.memory == nil }
            watched.append(Watched(memory: memory))
        }
    }

    /// Handles events until the port is released. It blocks: run it on a thread of its own.
    ///
    /// - Parameter report: Receives the name of each event that affects this node.
    package func serve(report: (String) -> Void) {
        while true {
            // The descriptor of a removed device reports an error for ever, and `poll` skips a negative descriptor.
            var waits = [
                pollfd(fd: hasDeviceFailed ? -1 : descriptor, events: Int16(POLLIN), revents: 0),
                pollfd(fd: waker.leaving, events: Int16(POLLIN), revents: 0),
            ]
            guard poll(&waits, 2, Self.spareMilliseconds) >= 0 else { continue }
            if waits[1].revents != 0 { return }
            var event = lockstep_verbs_event()
            while lockstep_verbs_take_event(device.pointer, &event) == 0 {
                if handle(event) { report(String(cString: event.text)) }
            }
            if waits[0].revents & ~Int16(POLLIN) != 0 { noteDeviceFailure() }
            pool.releaseSpares(returnedBefore: lockstep_monotonic_ns() - Int64(Self.spareMilliseconds) * 1_000_000)
        }
    }

    /// Acts on an event, and returns true if the event affects this node.
    func handle(_ event: lockstep_verbs_event) -> Bool {
        switch event.kind {
        case LOCKSTEP_VERBS_EVENT_DEVICE_FAILED:
            noteDeviceFailure()
            return true
        case LOCKSTEP_VERBS_EVENT_QUEUE_FAILED:
            return fence { memory in memory.connections.contains { $0.hasQueue(at: event.queue) } }
        case LOCKSTEP_VERBS_EVENT_PORT_STATE:
            // Connections survive a short outage.
            return event.port == choice.port.number
        case LOCKSTEP_VERBS_EVENT_PORT_ADDRESSES where event.port == choice.port.number:
            let port = choice.port.readAgain()
            // A port that cannot be queried has no valid connection.
            let lid = try? VerbsSource(choice, on: device).attributes.lid
            return fence { !$0.source.isValid(on: port, lid: lid) }
        default:
            return false
        }
    }

    private func noteDeviceFailure() {
        isFailed.store(true, ordering: .relaxed)
        _ = fence { _ in true }
    }

    /// Fences the affected peers, and returns true if there were any.
    private func fence(where isAffected: (VerbsMemory) -> Bool) -> Bool {
        let affected = watched.withLock { $0.compactMap(\.memory) }.filter(isAffected)
        for memory in affected { memory.fence() }
        return !affected.isEmpty
    }
}
