/// The location of a poller and of its memory.
struct PollerHome: Sendable, Hashable {
    /// The poller's NUMA node; nil if the scheduler places the poller.
    var numaNode: Int?
}
