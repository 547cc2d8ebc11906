import Glibc

/// The memory of a peer that could not be reached before its view ended. It holds only zeros.
package final class UnreachedMemory: PeerMemory {
    package let peerRegion: PeerRegion
    package let pollers = 0

    /// - Parameter size: The size of the peer's region. It takes only address space.
    package init(size: Int) throws(FabricError) {
        let base = mmap(nil, size, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0)
        guard let base, base != MAP_FAILED else {
            throw .system(
                "\(size) bytes cannot be mapped for a peer", errno, mend: "Raise this process's limit on address space."
            )
        }
        peerRegion = PeerRegion(base: base, size: size)
    }

    deinit { peerRegion.unmap() }

    package func life(seenBy peer: Peer) -> Life { .lost }
}
