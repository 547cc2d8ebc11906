import CLockstep

/// Private memory that is registered with a device, which locks it in RAM.
struct PinnedMemory: Sendable {
    let region: Region
    let keys: lockstep_verbs_keys
    /// Keeps the memory mapped and registered.
    let registration: VerbsHandle

    /// Maps zeroed memory, places its parts, and only then registers it, because a registered page cannot move.
    ///
    /// - Parameter homes: The NUMA node of each part; nil for any node.
    init(partBytes: Int, on homes: [Int?], in domain: VerbsHandle, for access: VerbsHandle.Access) throws(FabricError) {
        let mapping = try RegionCopy(placeable: partBytes * homes.count)
        region = mapping.region
        for case let (part, home?) in homes.enumerated() {
            try region.prefer(numaNode: home, for: part * partBytes..<(part + 1) * partBytes)
        }
        (registration, keys) = try VerbsHandle.memory(
            region.bytes(0..<region.size), of: mapping, in: domain, for: access)
    }

    /// The location at which a peer writes the first byte.
    var target: RemoteAddress { RemoteAddress(address: UInt64(UInt(bitPattern: region.base)), key: keys.remote) }
}
