import Lockstep

/// A transaction that has ended, and whose partitions may still lack their markers. A call that needs these markers first throws it.
@Wire
struct Decision: Codable, Error {
    let marker: Marker
    let partitions: [PartitionAddress]
    let groups: [String]
}
