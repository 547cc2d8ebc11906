import CLockstep
import Glibc
import Synchronization

/// Reads the asynchronous events of a device, and fences the connections that an event has made useless, so that their
/// nodes reconnect without waiting for the device's timeout. It also unpins the memory that other threads have let go of.
package final class VerbsMonitor: Sendable {
    /// An occurrence that an operator should find in the log.
    package enum Report: Sendable {
        case deviceEvent(name: String)
        case brokenLink(reason: String)
        /// A buffer could not be registered, so that its large message is copied.
        case pinFailure(reason: String)
    }

    private struct Watched {
        weak var memory: VerbsMemory?
    }

    /// Hands a registration to the monitor's thread with its last reference.
    private final class Releaser: Sendable {
        private let monitor: VerbsMonitor
        private let registration: Mutex<VerbsHandle?>

        init(_ registration: VerbsHandle, _ monitor: VerbsMonitor) {
            self.registration = Mutex(registration)
            self.monitor = monitor
        }

        deinit {
            // The handle moves under the lock, so that this thread keeps no reference. After the monitor's end, this thread releases it.
            monitor.released.withLock { released in
                if let handle = registration.withLock({ $0.take() }) { released?.append(handle) }
            }
            lockstep_event_raise(monitor.news)
        }
    }

    private let choice: RDMAChoice
    private let device: VerbsHandle
    private let descriptor: Int32
    let report: @Sendable (Report) -> Void
    /// An event that is raised when there are registrations to release, and at the end.
    private let news: Int32
    /// The registrations to release; nil after ``end()``.
    private let released = Mutex<[VerbsHandle]?>([])
    private let watched = Mutex<[Watched]>([])
    private let isFailed = Atomic(false)
    private let hasReportedPinFailure = Atomic(false)

    init(
        _ choice: RDMAChoice, on device: VerbsHandle, report: @escaping @Sendable (Report) -> Void
    ) throws(FabricError) {
        let descriptor = lockstep_verbs_events(device.pointer)
        guard descriptor >= 0 else {
            throw .system(
                "The events of the RDMA device cannot be read", -descriptor, mend: "Load the device's driver again.")
        }
        let news = lockstep_event_make()
        guard news >= 0 else {
            throw .system("An event cannot be allocated", -news, mend: "Raise the limit on open files of this process.")
        }
        self.news = news
        self.choice = choice
        self.device = device
        self.descriptor = descriptor
        self.report = report
    }

    deinit { close(news) }

    /// Returns an object that keeps a registration. Unpinning a large buffer takes longer than a poller may pause, so the monitor's thread does it.
    func releasingOnOwnThread(_ registration: VerbsHandle) -> any AnyObject & Sendable { Releaser(registration, self) }

    /// Reports only the first failure, because every later large message would meet the same limit.
    func reportOnce(pinFailure reason: String) {
        if !hasReportedPinFailure.exchange(true, ordering: .relaxed) { report(.pinFailure(reason: reason)) }
    }

    /// Makes a current or later call of ``serve()`` return.
    func end() {
        _ = released.withLock { $0.take() }
        lockstep_event_raise(news)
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
    package func serve() {
        while true {
            // The descriptor of a removed device reports an error for ever, and `poll` skips a negative descriptor.
            var waits = [
                pollfd(fd: hasDeviceFailed ? -1 : descriptor, events: Int16(POLLIN), revents: 0),
                pollfd(fd: news, events: Int16(POLLIN), revents: 0),
            ]
            guard poll(&waits, 2, -1) >= 0 else { continue }
            lockstep_event_clear(news)
            guard released.withLock({ $0 == nil ? nil : exchange(&$0, with: []) }) != nil else { return }
            var event = lockstep_verbs_event()
            while lockstep_verbs_take_event(device.pointer, &event) == 0 {
                if handle(event) { report(.deviceEvent(name: String(cString: event.text))) }
            }
            if waits[0].revents & ~Int16(POLLIN) != 0 { noteDeviceFailure() }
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
