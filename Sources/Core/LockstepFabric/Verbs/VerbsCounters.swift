import Synchronization

/// The operations that a node has asked of its RDMA device since opening it: the cost of its traffic, in units that do
/// not depend on the machine's speed.
package struct VerbsCounts: Sendable, Equatable {
    /// Writes. The device is told of each write separately.
    package var requests = 0
    /// The bytes of all writes.
    package var bytes = 0
    /// Completions that the device has written.
    package var completions = 0
    /// Writes that wake a sleeping peer.
    package var wakes = 0
    /// Writes with which a thread announces that it sleeps, or echoes such an announcement.
    package var promises = 0
    /// Buffers of large messages that were registered.
    package var registrations = 0
}

/// Counts the device operations of all threads of a node.
final class VerbsCounters: Sendable {
    private let requests = Atomic(0)
    private let bytes = Atomic(0)
    private let completions = Atomic(0)
    private let wakes = Atomic(0)
    private let promises = Atomic(0)
    private let registrations = Atomic(0)
    /// The bytes of the buffers that are registered at present.
    let bufferBytes = Atomic(0)

    var counts: VerbsCounts {
        VerbsCounts(
            requests: requests.load(ordering: .relaxed), bytes: bytes.load(ordering: .relaxed),
            completions: completions.load(ordering: .relaxed), wakes: wakes.load(ordering: .relaxed),
            promises: promises.load(ordering: .relaxed), registrations: registrations.load(ordering: .relaxed))
    }

    func addWrite(ofBytes count: Int, waking isWaking: Bool) {
        requests.wrappingAdd(1, ordering: .relaxed)
        bytes.wrappingAdd(count, ordering: .relaxed)
        if isWaking { wakes.wrappingAdd(1, ordering: .relaxed) }
    }

    func addCompletion() { completions.wrappingAdd(1, ordering: .relaxed) }

    func addPromise() { promises.wrappingAdd(1, ordering: .relaxed) }

    func addRegistration() { registrations.wrappingAdd(1, ordering: .relaxed) }
}
