import Synchronization

/// The hybrid logical clock of a node's durable groups (Kulkarni et al., *Logical Physical Clocks*, 2014).
///
/// An update gets a later time than all that have run on its sender's node, whatever the clock of that host says. So the updates up to one
/// time include their causes in other groups.
package final class HybridClock: Sendable {
    private let base: ClusterClock
    private let latest = Atomic<Int64>(0)

    init(_ base: ClusterClock) { self.base = base }

    /// The time of this node, or of the latest update if that is ahead.
    package var present: Timestamp { Timestamp(nanoseconds: max(base.nanoseconds, latest.load(ordering: .relaxed))) }

    /// The time of the latest update that this node has run or heard of.
    var latestUpdate: Int64 { latest.load(ordering: .relaxed) }

    /// Notes the time of an update, before any task can see that update.
    func note(_ time: Int64) { latest.max(time, ordering: .relaxed) }

    /// Corrects the stamp of a message that is about to be sent.
    func stamp(_ message: UnsafeMutableRawBufferPointer) {
        CallHeader.stamp(message, after: latest.load(ordering: .relaxed))
    }
}
