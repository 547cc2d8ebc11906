import CLockstep
import Synchronization

/// The registered memory for the copies of the peers' regions.
///
/// Registering a peer region pins each of its pages, and releasing it takes long too. So the thread that drops a connection only
/// returns the peer region to this pool, from which the next connection takes it.
final class VerbsRegionPool: Sendable {
    /// Memory in a protection domain of its own.
    struct Registration: Sendable {
        let memory: RegionCopy
        let domain: VerbsHandle
        let handle: VerbsHandle
        let key: UInt32
    }

    /// One connection's use of a peer region. The receiving queue pairs retain the lease, so a former peer cannot write a
    /// peer region that is back in the pool.
    final class Lease: Sendable {
        let registration: Registration
        private let pool: VerbsRegionPool

        fileprivate init(_ registration: Registration, from pool: VerbsRegionPool) {
            self.registration = registration
            self.pool = pool
        }

        deinit {
            let spare = Spare(registration: registration, since: lockstep_monotonic_ns())
            pool.spares.withLock { $0.append(spare) }
        }
    }

    private struct Spare {
        let registration: Registration
        let since: Int64

        var size: Int { registration.memory.region.size }
    }

    private let device: VerbsHandle
    private let lockedBytesMax: Int
    private let lockedBytes = Mutex(0)
    private let spares = Mutex<[Spare]>([])

    /// - Parameter ownBytes: The size of the node's own region, which counts towards the limit.
    init(on device: VerbsHandle, beside ownBytes: Int, lockedBytesMax: Int) throws(FabricError) {
        self.device = device
        self.lockedBytesMax = lockedBytesMax
        try reserve(ownBytes)
    }

    /// Returns a zeroed peer region. The call blocks for a time that grows with the size.
    func lease(size: Int) throws(FabricError) -> Lease {
        let spare = spares.withLock { spares in spares.lastIndex { $0.size == size }.map { spares.remove(at: $0) } }
        if let registration = spare?.registration {
            registration.memory.region.bytes(0..<size).initializeMemory(as: UInt8.self, repeating: 0)
            return Lease(registration, from: self)
        }
        try reserve(size)
        do {
            let memory = try RegionCopy(size: size)
            let domain = try VerbsHandle.domain(on: device)
            let (handle, keys) = try VerbsHandle.memory(memory.region, of: memory, in: domain, isWritable: true)
            return Lease(Registration(memory: memory, domain: domain, handle: handle, key: keys.remote), from: self)
        } catch {
            lockedBytes.withLock { $0 -= size }
            throw error
        }
    }

    /// Unlocks and frees the peer regions that came back before a time of the monotonic clock.
    func releaseSpares(returnedBefore time: Int64) {
        // The peer regions are freed outside the lock, which pollers take too.
        let expired = spares.withLock { spares in
            defer { spares.removeAll { $0.since < time } }
            return spares.filter { $0.since < time }
        }
        for spare in expired { lockedBytes.withLock { $0 -= spare.size } }
    }

    private func reserve(_ size: Int) throws(FabricError) {
        try lockedBytes.withLock { locked throws(FabricError) in
            guard size <= lockedBytesMax - locked else {
                throw FabricError(
                    """
                    RDMA needs to lock \(size >> 20) MiB beside the \(locked >> 20) MiB that it has locked, and this node may \
                    lock \(lockedBytesMax >> 20) MiB. Lower `regionBytes` on all nodes, or give this node more memory.
                    """,
                    isConfiguration: true
                )
            }
            locked += size
        }
    }
}
