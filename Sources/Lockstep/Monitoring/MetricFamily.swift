/// A metric with its values, for the Prometheus format and for swift-metrics.
struct MetricFamily {
    enum Kind: String { case gauge, counter, histogram }

    enum Value {
        case number(Double)
        case durations(DurationHistogram.Counts)
    }

    let name: String
    let kind: Kind
    let help: String
    /// The name of the label that tells the samples apart; nil for a single sample.
    var label: String?
    let samples: [(label: String, value: Value)]
}

extension NodeReport {
    var metrics: [MetricFamily] { polledMetrics + recordedMetrics }

    /// The metrics that are known only from a report.
    var polledMetrics: [MetricFamily] {
        let lags = Dictionary(grouping: groups.flatMap(\.delayedBy), by: \.name)
        let names = members.map(\.member.name)
        return [
            single("lockstep_ready", "1 if the node is in a view and its groups are active.", notReady == nil ? 1 : 0),
            single("lockstep_view", "The number of the view.", view.map { Double($0) }),
            single("lockstep_members", "The members of the view.", Double(members.count)),
            single("lockstep_expected_members", "The members that the configuration expects.", Double(expected)),
            single(
                "lockstep_clock_step_seconds", "A step of the wall clock in the last ten minutes.", clockStepSeconds),
            single(
                "lockstep_lock_waiters", "The tasks that wait for locks.", Double(locks.reduce(0) { $0 + $1.waiting })),
            single("lockstep_throttled_seconds_total", "The time lost to a processor quota.", throttledSeconds),
            single(
                "lockstep_log_written_bytes_total", "The bytes written to the log.",
                disk.map { Double($0.writtenBytes) }),
            family("lockstep_problems", "The problems that the node reports.", "topic", NodeProblem.Topic.allCases) {
                topic in
                (topic.rawValue, Double(problems.count { $0.topic == topic }))
            },
            family(
                "lockstep_poller_busy_seconds", "The time that a poller has not answered.", "poller", pollers.indices
            ) {
                ("\($0)", pollers[$0].busySeconds)
            },
            family("lockstep_member_delay_seconds", "The longest that a member is delaying a group.", "member", names) {
                ($0, (lags[$0]?.map(\.duration).max() ?? .zero) / .seconds(1))
            },
            family("lockstep_member_delayed_groups", "The groups that wait for a member.", "member", names) {
                ($0, Double(lags[$0]?.count ?? 0))
            },
            family("lockstep_resource_used", "The fill of a resource, in its fullest group.", "resource", resources) {
                ($0.kind.rawValue, Double($0.used))
            },
            family("lockstep_resource_limit", "The limit of a resource.", "resource", resources) {
                ($0.kind.rawValue, Double($0.limit))
            },
            byGroup("lockstep_group_ready", "1 if the group is active, or the node its spare.") {
                $0.obstacle == nil ? 1 : 0
            },
            byGroup("lockstep_waiting_senders", "The tasks that wait for room in the ring.") { $0.waitingSenders },
            byGroup("lockstep_log_bytes", "The size of the kept snapshots and entries.") { $0.log?.bytes },
        ]
    }

    /// The metrics that replicas and histograms pass to swift-metrics themselves.
    private var recordedMetrics: [MetricFamily] {
        [
            byGroup("lockstep_updates_total", "The updates that the replica contains.") {
                Int(clamping: $0.replica.updates)
            },
            byGroup("lockstep_queries_total", "The queries that the replica has answered.") { $0.replica.queries },
            byGroup("lockstep_slow_updates_total", "The calls that ran for over 5 ms.") { $0.replica.slowUpdates },
            byGroup("lockstep_divergences_total", "1 once replicas differ.") { $0.replica.divergence == nil ? 0 : 1 },
            MetricFamily(
                name: DurationHistogram.updatesName, kind: .histogram,
                help: "The time from the ring to the result, for a sample of this node's updates.", label: "group",
                samples: groups.compactMap { group in group.latency.map { (group.name, .durations($0)) } }),
            MetricFamily(
                name: DurationHistogram.writesName, kind: .histogram, help: "The time to make one batch durable.",
                samples: disk.map { [("", .durations($0.writes))] } ?? []),
        ]
    }

    private func single(_ name: String, _ help: String, _ value: Double?) -> MetricFamily {
        family(name, help, nil, [value]) { ("", $0) }
    }

    private func byGroup(_ name: String, _ help: String, _ value: (GroupReport) -> Int?) -> MetricFamily {
        family(name, help, "group", groups) { ($0.name, value($0).map { Double($0) }) }
    }

    private func family<Item>(
        _ name: String, _ help: String, _ label: String?, _ items: some Sequence<Item>,
        _ sample: (Item) -> (String, Double?)
    ) -> MetricFamily {
        MetricFamily(
            name: name, kind: name.hasSuffix("_total") ? .counter : .gauge, help: help, label: label,
            samples: items.map(sample).compactMap { label, value in value.map { (label, .number($0)) } })
    }
}
