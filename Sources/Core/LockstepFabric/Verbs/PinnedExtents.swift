import CLockstep
import Synchronization

/// The extents of one region that are registered with a device. An extent is registered when it is first used, which locks it in RAM.
///
/// The kernel allocates a page that has no place yet near the thread that registers it.
final class PinnedExtents: Sendable {
    let domain: VerbsHandle
    private let region: Region
    private let owner: any AnyObject & Sendable
    private let isWritable: Bool
    private let monitor: VerbsMonitor
    private let registrations = Mutex<[Int: (handle: VerbsHandle, keys: lockstep_verbs_keys)]>([:])

    /// Creates a protection domain for a region, and registers nothing yet.
    ///
    /// - Parameters:
    ///   - owner: Keeps the region mapped.
    ///   - isWritable: True if the peers of the domain's queue pairs may write the extents.
    init(
        of region: Region, owner: any AnyObject & Sendable, isWritable: Bool, on device: VerbsHandle,
        monitor: VerbsMonitor
    ) throws(FabricError) {
        domain = try VerbsHandle.domain(on: device)
        self.region = region
        self.owner = owner
        self.isWritable = isWritable
        self.monitor = monitor
    }

    /// Releasing many extents takes longer than a poller or the membership may pause.
    deinit { monitor.release { registrations.withLock { exchange(&$0, with: [:]).values.map(\.handle) } } }

    /// Returns the keys of an extent. The first call for an extent blocks while the extent is pinned.
    func keys(ofExtent index: Int) throws(FabricError) -> lockstep_verbs_keys {
        guard (0...Extent.index(at: region.size - 1)).contains(index) else {
            throw FabricError("A peer wants to write beyond its region. Run one release on all nodes.")
        }
        return try registrations.withLock { registrations throws(FabricError) in
            if let known = registrations[index] { return known.keys }
            let bytes = region.bytes(Extent.range(index, within: region.size))
            let registration = try VerbsHandle.memory(bytes, of: owner, in: domain, isWritable: isWritable)
            registrations[index] = registration
            return registration.keys
        }
    }
}

/// The keys of a region's extents that one thread knows.
struct ExtentKeys {
    private var keys: [UInt32?] = []

    subscript(extent: Int) -> UInt32? {
        get { extent < keys.count ? keys[extent] : nil }
        set {
            keys += repeatElement(nil, count: max(0, extent + 1 - keys.count))
            keys[extent] = newValue
        }
    }
}
