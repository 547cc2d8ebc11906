import CLockstep
import Synchronization

/// The hybrid logical clock of a node's durable groups (Kulkarni et al., *Logical Physical Clocks*, 2014).
///
/// An update gets a later time than all that have run on its sender's node, whatever the clock of that host says. So the updates up to one
/// time include their causes in other groups.
final class HybridClock: Sendable {
    private let latest = Atomic<Int64>(0)

    /// The time of this host, or of the latest update if that is ahead.
    var present: Timestamp { Timestamp(nanoseconds: max(lockstep_realtime_ns(), latest.load(ordering: .relaxed))) }

    /// Notes the time of an update, before any task can see that update.
    func note(_ time: Int64) { latest.max(time, ordering: .relaxed) }

    /// Corrects the stamp of a message that is about to be sent.
    func stamp(_ message: UnsafeMutableRawBufferPointer) {
        CallHeader.stamp(message, after: latest.load(ordering: .relaxed))
    }
}
