/// The location of a poller and of its memory.
struct PollerHome: Sendable, Hashable {
    /// Nil for wherever the scheduler puts it.
    var numaNode: Int?
}
