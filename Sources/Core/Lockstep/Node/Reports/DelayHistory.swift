/// The members that the last readings have found delaying a group. One short delay means little on a busy host, but a member that
/// adds one to every update is found in most readings.
package struct DelayHistory {
    /// The number of readings that count.
    package static let length = 5

    private var readings: [Set<String>] = []

    /// Adds a reading, and returns the members that are late in more than half of the last ``length``.
    mutating func note(_ groups: [NodeReport.Group]) -> [String] {
        let late = groups.flatMap { $0.delayedBy }.filter { $0.duration >= NodeReport.Group.shortDelay }
        readings = readings.suffix(Self.length - 1) + [Set(late.map(\.name))]
        return Set(readings.joined()).filter { name in readings.count { $0.contains(name) } > Self.length / 2 }.sorted()
    }
}
