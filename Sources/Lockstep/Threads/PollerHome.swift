/// Where a poller runs, and where its memory lies.
struct PollerHome: Sendable, Hashable {
    /// Nil for wherever the scheduler puts it.
    var numaNode: Int?
}
