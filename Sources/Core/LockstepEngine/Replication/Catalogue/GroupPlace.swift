import LockstepFabric
import LockstepProtocol

/// The location of a member's part of a group in its region: two counter rows, and several places for its ring.
///
/// A view leaves the memory of the one before it readable, because a slower member may still deliver from it. The
/// counter row has a place for each parity of the view: when that is used again, every member has installed the view in
/// between. The ring is in the place that ``RingPlaces`` gives.
package struct GroupPlace: Codable, Sendable, Hashable {
    private let rows: Int
    private let rings: Int
    /// The size of one place for the ring; 0 for a member that does not send.
    let ringSize: Int
    private let ringCount: Int

    init(rows: Int, rings: Int, ringSize: Int, ringCount: Int = RingPlaces.copiedCount) {
        self.rows = rows
        self.rings = rings
        self.ringSize = ringSize
        self.ringCount = ringCount
    }

    /// True if the ring has enough places for messages to be read in their sender's memory.
    var isReadInPlace: Bool { ringCount == RingPlaces.count }

    /// The offset of the counter row in a view.
    func row(in view: UInt64) -> Int { rows + Int(view % 2) * CounterRow.size }

    /// The offsets of the ring in a view of a group whose messages are copied.
    func ring(in view: UInt64) -> Range<Int> { ring(at: Int(view % 2)) }

    /// The offsets of the ring in one of its places.
    package func ring(at place: Int) -> Range<Int> {
        let start = rings + place % ringCount * ringSize
        return start..<start + ringSize
    }

    /// The first allocations of every region.
    package static let catalogue = GroupPlace(
        rows: SharedMemoryRegion.firstAllocation,
        rings: SharedMemoryRegion.firstAllocation + 2 * CounterRow.size,
        ringSize: CatalogueGroup.ringSize
    )

    /// True if a member can keep its part of a group there: a peer's offsets are checked before use.
    func isValid(in regionSize: Int) -> Bool {
        (ringSize == 0
            || ringSize.nonzeroBitCount == 1 && (Record.ringSizeMin...Record.ringSizeMax).contains(ringSize))
            && (RingPlaces.copiedCount...RingPlaces.count).contains(ringCount) && ringSize <= regionSize / ringCount
            && rows % CounterRow.alignment == 0 && rings % CounterRow.alignment == 0
            && (0...regionSize - 2 * CounterRow.size).contains(rows)
            && (0...regionSize - ringCount * ringSize).contains(rings)
    }

    /// Takes memory for a group, on a NUMA node if one is given. The first two places for the ring are backed with memory.
    ///
    /// - Parameter isReadInPlace: True if members read messages in the sender's memory, so that the ring needs more places.
    package static func allocate(
        in region: SharedMemoryRegion, ringSize: Int, isReadInPlace: Bool = false, near home: PollerHome = PollerHome()
    ) throws(FabricError) -> GroupPlace {
        let rows = try region.allocate(2 * CounterRow.size, onNUMANode: home.numaNode)
        let ringCount = isReadInPlace ? RingPlaces.count : RingPlaces.copiedCount
        let rings =
            ringSize > 0
            ? try region.allocate(ringCount * ringSize, backing: 2 * ringSize, onNUMANode: home.numaNode) : rows
        return GroupPlace(rows: rows, rings: rings, ringSize: ringSize, ringCount: ringCount)
    }
}
