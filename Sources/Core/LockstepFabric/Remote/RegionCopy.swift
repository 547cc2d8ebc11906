import CLockstep

/// The local copy of a remote peer's region, in which a link stores the peer's pushes.
///
/// The memory starts zeroed, like the peer's region, and takes space only where data has arrived.
package final class RegionCopy: Sendable {
    /// The writable region; only the link writes it.
    package let region: Region

    package var peerRegion: PeerRegion { region.peerRegion }

    /// - Parameter size: The size of the peer's region.
    package init(size: Int) throws(FabricError) {
        guard size >= SharedMemoryLayout.arenaOffset, size % 8 == 0 else {
            throw FabricError("A peer has a region of \(size) bytes, which is too small for a node.")
        }
        var base: UnsafeMutableRawPointer?
        let result = lockstep_memory_map(size, &base)
        guard result == 0, let base else {
            throw .system(
                "\(size) bytes of memory for a peer's region cannot be allocated", -result,
                mend: "Raise this process's limit on address space, or lower `regionBytes` on all nodes."
            )
        }
        region = Region(base: base, size: size)
    }

    /// Creates memory whose parts may lie on different NUMA nodes, and of which a child process gets no copy.
    convenience init(placeable size: Int) throws(FabricError) {
        try self.init(size: size)
        let result = lockstep_memory_prepare_for_placing(region.base, size)
        guard result == 0 else {
            throw .system(
                "Memory cannot be prepared for RDMA", -result, mend: "Allow this process the system call madvise.")
        }
    }

    deinit { peerRegion.unmap() }
}
