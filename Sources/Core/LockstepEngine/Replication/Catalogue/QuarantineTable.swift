/// The nodes that have delayed the cluster lately. The book is kept by name, so that a restart does not clear a node's record.
package struct QuarantineTable: Codable, Sendable {
    /// The time within which a second silence leads to a quarantine.
    private static let flappingPeriod = Duration.seconds(60).nanoseconds
    /// The time as a member after which a node's quarantines are forgotten.
    private static let goodPeriod = Duration.seconds(600).nanoseconds
    /// The most records. Nodes that never return would fill the book.
    private static let recordsMax = 64

    private struct Record: Codable {
        let reason: ClusterView.Quarantine.Reason
        /// The number of quarantines in a row, and the cluster's time at the start of the last.
        let count: Int
        let began: Int64
        /// The cluster's time at which the node became a member again; nil while it is out.
        var returned: Int64?
    }

    private var records: [String: Record] = [:]
    /// The times at which nodes were last left out as silent.
    private var silences: [String: Int64] = [:]

    /// Follows a view change.
    ///
    /// - Parameter countsSilence: False if a node that is often silent is still worth having.
    mutating func note(_ change: ClusterView.Change, countsSilence: Bool) {
        let time = change.time.nanoseconds
        silences = silences.filter { time - $1 < Self.flappingPeriod }
        records = records.filter { _, record in record.returned.map { time - $0 < Self.goodPeriod } ?? true }
        for member in change.slow { begin(for: member.name, because: .slow, at: time) }
        for member in change.silent where countsSilence && member.role.hosts {
            // Between hosts a crash looks like silence. A process that is restarted twice has no bad link.
            let isFlapping = silences.updateValue(time, forKey: member.name) != nil && member.traits.hasRejoined
            if isFlapping { begin(for: member.name, because: .silent, at: time) }
        }
        for member in change.joined where records[member.name]?.returned == nil {
            records[member.name]?.returned = time
        }
    }

    private mutating func begin(for name: String, because reason: ClusterView.Quarantine.Reason, at time: Int64) {
        let former = records[name]?.count ?? 0
        records[name] = Record(reason: reason, count: former + 1, began: time)
        guard records.count > Self.recordsMax else { return }
        if let oldest = records.min(by: { ($0.value.began, $0.key) < ($1.value.began, $1.key) }) {
            records[oldest.key] = nil
        }
    }

    /// Notes that an operator has removed a node. A new process of that name begins without a quarantine.
    mutating func noteRemoved(_ name: String) {
        silences[name] = nil
        records[name] = nil
    }

    /// Returns the nanoseconds since a node's last quarantine began, at a time of the cluster; 0 if the node has had none.
    package func timeServed(by name: String, at time: Int64) -> Int64 {
        // Clocks that are set back must not prolong a quarantine without a limit.
        records[name].map { abs(time - $0.began) } ?? 0
    }

    /// Returns the quarantines of the nodes that have not returned, by name.
    ///
    /// - Parameters:
    ///   - time: The cluster's time.
    ///   - first: The length of a first quarantine, in nanoseconds.
    func quarantines(at time: Int64, first: Int64) -> [ClusterView.Quarantine] {
        records.filter { $1.returned == nil }.sorted { $0.key < $1.key }.map { name, record in
            let length = (1..<record.count).reduce(first) { length, _ in
                min(2 * length, ClusterView.Quarantine.durationMax.nanoseconds)
            }
            let served = timeServed(by: name, at: time)
            return ClusterView.Quarantine(
                node: name, reason: record.reason, remaining: .nanoseconds(max(0, length - served)))
        }
    }
}
