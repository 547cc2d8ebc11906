/// The location of a poller and of its memory.
package struct PollerHome: Sendable, Hashable {
    /// The poller's NUMA node; nil if the scheduler places the poller.
    package var numaNode: Int?

    package init(numaNode: Int? = nil) {
        self.numaNode = numaNode
    }
}
