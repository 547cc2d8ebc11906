import CLockstep

/// An opened port of an RDMA device, with the memory that this node pushes from.
///
/// Queue pairs that send are in one protection domain, with the node's own region, which is thus registered once. Queue
/// pairs that receive are in a separate domain for each peer, with its peer region and nothing else, so only that peer can
/// write it.
package final class VerbsPort: Sendable {
    package let choice: RDMAChoice
    let settings: VerbsSettings
    let own: SharedMemoryRegion
    let device: VerbsHandle
    let domain: VerbsHandle
    /// The key of the node's own region.
    let ownKey: UInt32
    private let ownMemory: VerbsHandle
    package let waker: VerbsWaker
    package let monitor: VerbsMonitor
    let pool: VerbsRegionPool
    let counters = VerbsCounters()

    /// The requests of this node to the device so far.
    package var counts: VerbsCounts { counters.counts }

    /// Opens a port for the node that has the region `own`, and pins the whole region in RAM.
    package init(
        _ choice: RDMAChoice, own: SharedMemoryRegion, settings: VerbsSettings = VerbsSettings()
    ) throws(FabricError) {
        self.choice = choice
        self.own = own
        self.settings = settings
        device = try VerbsHandle.device(choice.port.device)
        // A port that cannot be queried is refused before any memory is locked.
        _ = try VerbsSource(choice, on: device)
        pool = try VerbsRegionPool(on: device, beside: own.region.size, lockedBytesMax: settings.lockedBytesMax)
        domain = try VerbsHandle.domain(on: device)
        let registered = try VerbsHandle.memory(own.region, of: own, in: domain, isWritable: false)
        ownMemory = registered.handle
        ownKey = registered.keys.local
        waker = try VerbsWaker(device, own: own)
        monitor = try VerbsMonitor(choice, on: device, pool, endingWith: waker)
    }

    deinit { waker.end() }
}
