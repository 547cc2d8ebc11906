import LockstepFabric

/// Memory of a simulated node: its region, or its copy of a peer's.
package final class SimulatedMemory {
    package let base: UnsafeMutableRawPointer
    package let size: Int
    /// The object that owns the memory; nil if this one does.
    private let owner: AnyObject?

    /// Wraps a region that another object owns.
    init(_ region: Region, of owner: AnyObject) {
        let bytes = region.bytes(0..<region.size)
        guard let base = bytes.baseAddress else { preconditionFailure("a region has memory") }
        self.base = base
        size = bytes.count
        self.owner = owner
    }

    /// Zeroed memory.
    package init(size: Int) {
        base = .allocate(byteCount: size, alignment: 64)
        base.initializeMemory(as: UInt8.self, repeating: 0, count: size)
        self.size = size
        owner = nil
    }

    deinit { if owner == nil { base.deallocate() } }

    package var region: Region { Region(base: base, size: size) }
    package var peerRegion: PeerRegion { PeerRegion(base: base, size: size) }

    /// Copies the contents of another memory.
    package func copy(_ other: SimulatedMemory) {
        precondition(size == other.size, "a copy must be as large as its region")
        base.copyMemory(from: other.base, byteCount: size)
    }
}

/// The bytes of one push, as they were when it was posted.
package final class Snapshot {
    package let offset: Int
    private let bytes: [UInt8]

    package init(_ range: Range<Int>, of memory: SimulatedMemory) {
        precondition(range.lowerBound % 8 == 0 && range.count % 8 == 0, "a push must consist of whole words")
        offset = range.lowerBound
        bytes = Array(UnsafeRawBufferPointer(start: memory.base + range.lowerBound, count: range.count))
    }

    package var wordCount: Int { bytes.count / 8 }

    /// Writes all the bytes to `memory`.
    func apply(to memory: SimulatedMemory) {
        bytes.withUnsafeBytes { memory.region.write($0, at: offset) }
    }

    /// Writes the words whose bits are set, one mask for each 64 of them.
    func apply(_ masks: [UInt64], to memory: SimulatedMemory) {
        bytes.withUnsafeBytes { source in
            for word in 0..<wordCount where masks[word / 64] >> (word % 64) & 1 != 0 {
                let value = source.loadUnaligned(fromByteOffset: word * 8, as: UInt64.self)
                memory.region.store(value, at: offset + word * 8)
            }
        }
    }
}
