import CLockstep
import Glibc

/// A peer's region, mapped for reading.
package final class SharedPeerMemory: Sendable {
    package let peerRegion: PeerRegion
    package let pollers: Int

    /// Maps the region behind a descriptor that a peer handed over. The descriptor may be closed afterwards.
    package init(descriptor: Int32, size: Int) throws(FabricError) {
        var base: UnsafeRawPointer?
        let result = lockstep_peer_region_map(descriptor, size, &base)
        guard result == 0, let base else {
            throw .system(
                "A peer's memory region of \(size) bytes cannot be mapped", -result,
                mend: result == -ENOMEM
                    ? "Raise this process's limit on address space, or lower `regionBytes` on all nodes."
                    : "The peer must run the same release of Lockstep on the same host."
            )
        }
        peerRegion = PeerRegion(base: base, size: size)
        let hasHeader = size >= SharedMemoryLayout.arenaOffset
        pollers = hasHeader ? Int(truncatingIfNeeded: peerRegion.loadAcquiring(SharedMemoryLayout.pollersOffset)) : 0
        try check()
    }

    deinit { peerRegion.unmap() }

    private func check() throws(FabricError) {
        guard peerRegion.size >= SharedMemoryLayout.arenaOffset,
            peerRegion.loadAcquiring(SharedMemoryLayout.magicOffset) == SharedMemoryLayout.magic
        else { throw FabricError("A peer handed over memory that is not a region of Lockstep.") }
        let version = peerRegion.loadAcquiring(SharedMemoryLayout.versionOffset)
        guard version == SharedMemoryLayout.version else {
            throw FabricError(
                """
                A peer's region has layout \(version), this node's has \(SharedMemoryLayout.version). \
                Run the same release of Lockstep on both.
                """
            )
        }
        guard SharedMemoryRegion.isPollerCount(pollers) else {
            throw FabricError(
                """
                A peer's region says that its node has \(pollers) pollers, which is invalid. Run one release on all \
                nodes.
                """
            )
        }
    }
}
