/// The unit in which a region is placed on NUMA nodes.
enum Extent {
    /// The size of a huge page.
    static let size = 2 << 20

    /// Returns the end of the extent that has the byte before an offset.
    static func roundingUp(_ offset: Int) -> Int { (offset + size - 1) / size * size }
}

/// Divides a region among its allocations, so that all allocations in one ``Extent`` are for the same NUMA node. It touches no memory.
struct Arena {
    static let alignment = 64

    /// A NUMA node takes at least this fraction of the region at a time, so that the unused rests are a small part of the region.
    private static let sharesOfRegion = 32

    private let size: Int
    /// The end of the extents that are in use.
    private var end: Int
    /// The unused rest of the extents of each NUMA node. The key nil stands for any node.
    private var rests: [Int?: Range<Int>]
    private(set) var usedBytes: Int

    /// - Parameter start: The number of bytes at the beginning that are in use already.
    init(size: Int, start: Int) {
        self.size = size
        end = min(Extent.roundingUp(start), size)
        rests = [nil: min(start, end)..<end]
        usedBytes = start
    }

    /// Returns the offsets of a new allocation, and those of the extents that it has begun; nil if the region is used up.
    mutating func allocate(_ count: Int, on numaNode: Int?) -> (bytes: Range<Int>, newExtents: Range<Int>)? {
        let count = (count + Self.alignment - 1) & ~(Self.alignment - 1)
        let rest = rests[numaNode, default: end..<end]
        let staysInRest = count <= rest.count || rest.upperBound == end
        let start = staysInRest ? rest.lowerBound : end
        guard count <= size - start else { return nil }
        let taken = numaNode == nil ? count : max(count, size / Self.sharesOfRegion)
        let newExtents = end..<(count <= rest.count ? end : min(Extent.roundingUp(start + taken), size))
        let newRest = start + count..<(count <= rest.count ? rest.upperBound : newExtents.upperBound)
        if staysInRest || newRest.count > rest.count { rests[numaNode] = newRest }
        end = newExtents.upperBound
        usedBytes += count
        return (start..<start + count, newExtents)
    }
}
