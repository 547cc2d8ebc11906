import Synchronization

/// The longest of some recent durations, in nanoseconds. A duration fades to zero within four times its own length.
final class RecentPeak: Sendable {
    private static let fadingFactor: Int64 = 4

    /// The time at which all noted durations have faded.
    private let end = Atomic<Int64>(0)

    func note(_ duration: Int64, endingAt now: Int64) {
        end.max(now + Self.fadingFactor * duration, ordering: .relaxed)
    }

    func value(at now: Int64) -> Int64 { max(0, end.load(ordering: .relaxed) - now) / Self.fadingFactor }
}
