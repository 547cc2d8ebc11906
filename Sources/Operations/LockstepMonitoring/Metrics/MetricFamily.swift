import Lockstep

/// A metric with its values, for the Prometheus format and for swift-metrics.
struct MetricFamily {
    enum Kind: String { case gauge, counter, histogram }

    enum Value {
        case number(Double)
        indirect case durations(DurationCounts)
    }

    /// The label that tells the values of a family apart. Several families share one.
    typealias Label = (name: String, values: [String])

    let name: String
    let kind: Kind
    let help: String
    /// Nil if the family has a single value.
    var label: Label?
    /// One entry for each value of the label; nil where the metric has none, such as the log of a group in memory.
    let values: [Value?]
    /// Further labels, each with as many values as ``label``.
    var furtherLabels: [Label] = []

    /// Returns the names and the values of the labels of one value.
    func dimensions(at index: Int) -> [(String, String)] {
        ([label].compactMap(\.self) + furtherLabels).map { ($0.name, $0.values[index]) }
    }
}

extension NodeReport {
    /// The limit of groups with a histogram of their own in the metrics. Each histogram is 20 time series in Prometheus.
    static let histogramsMax = 100

    var metrics: [MetricFamily] {
        let group = groupLabel
        return polledMetrics(by: group) + recordedMetrics(by: group)
    }

    /// The metrics that are known only from a report.
    var polledMetrics: [MetricFamily] { polledMetrics(by: groupLabel) }

    private var groupLabel: MetricFamily.Label { ("group", groups.map(\.name)) }

    private func polledMetrics(by group: MetricFamily.Label) -> [MetricFamily] {
        let lags = Dictionary(grouping: groups.flatMap { $0.delayedBy }, by: \.name)
        let topics = NodeReport.Problem.Topic.allCases
        let topic: MetricFamily.Label = ("topic", topics.map(\.rawValue))
        let poller: MetricFamily.Label = ("poller", pollers.indices.map { "\($0)" })
        let member: MetricFamily.Label = ("member", members.map(\.name))
        let resource: MetricFamily.Label = ("resource", resources.map(\.kind.rawValue))
        let fabrics = NodeStatus.Link.allCases
        let fabric: MetricFamily.Label = ("fabric", fabrics.map(\.rawValue))
        let rdmaCounts = rdma.map { [$0.requests, $0.completions, $0.wakes, $0.registrations] } ?? [0, 0, 0, 0]
        let rdmaOperation: MetricFamily.Label = ("operation", ["write", "completion", "wake", "registration"])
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
            single(
                "lockstep_log_spare_bytes", "The size of the empty log files that are kept for later entries.",
                disk.map { Double($0.spareBytes) }),
            single(
                "lockstep_certificate_expiry_timestamp_seconds", "The time at which the node's certificate expires.",
                certificateExpiry.map { Double($0) }),
            single(
                "lockstep_mirror_lag_seconds", "The age of the state that a promotion would give.", mirror?.lagSeconds),
            single(
                "lockstep_mirror_lag_bytes", "The size of the updates that a promotion would lack.",
                mirror.map { Double($0.lagBytes) }),
            single(
                "lockstep_mirror_witness_missing", "1 if the node has no lease from the witness of its mirror.",
                mirror.map { $0.lacksWitness ? 1 : 0 }),
            family("lockstep_problems", "The problems that the node reports.", by: topic) { index in
                Double(problems.count { $0.topic == topics[index] })
            },
            family("lockstep_poller_busy_seconds", "The time that a poller has not answered.", by: poller) {
                pollers[$0].busySeconds
            },
            family("lockstep_links", "The other members that a fabric connects.", by: fabric) { index in
                Double(links.values.count { $0 == fabrics[index] })
            },
            family("lockstep_rdma_operations_total", "The work of the RDMA device.", by: rdmaOperation) {
                Double(rdmaCounts[$0])
            },
            family("lockstep_member_delay_seconds", "The longest that a member is delaying a group.", by: member) {
                (lags[member.values[$0]]?.map(\.duration).max() ?? .zero) / .seconds(1)
            },
            family("lockstep_member_delayed_groups", "The groups that wait for a member.", by: member) {
                Double(lags[member.values[$0]]?.count ?? 0)
            },
            family("lockstep_resource_used", "The fill of a resource, in its fullest group.", by: resource) {
                Double(resources[$0].used)
            },
            family("lockstep_resource_limit", "The limit of a resource.", by: resource) { Double(resources[$0].limit) },
            family("lockstep_group_ready", "1 if the group is active, or the node its spare.", by: group) {
                groups[$0].state.isReady ? 1 : 0
            },
            family("lockstep_waiting_senders", "The tasks that wait for room in the ring.", by: group) {
                Double(groups[$0].waitingSenders)
            },
            family("lockstep_entries", "The elements of the actor's collections.", by: group) {
                Double(groups[$0].replica.entries)
            },
            family("lockstep_log_bytes", "The size of the kept snapshots and entries on the disk.", by: group) {
                index in
                groups[index].log.map { Double($0.bytes) }
            },
        ] + exclusionMetrics + actorMetrics
    }

    private var exclusionMetrics: [MetricFamily] {
        let reasons = ExclusionHistory.Reason.allCases
        let reason: MetricFamily.Label = ("reason", reasons.map(\.rawValue))
        return [
            family("lockstep_exclusions_total", "The other members that views have left out.", by: reason) {
                Double(exclusions.counts[reasons[$0], default: 0])
            },
            single(
                "lockstep_returns_total", "The excluded members that have joined again.", Double(exclusions.returns)),
            single(
                "lockstep_kept_out",
                "1 if this node is in quarantine, has failed its probation, or does not reach a member to join.",
                isKeptOut ? 1 : 0),
            single(
                "lockstep_quarantined_nodes", "The other nodes that have not returned from a quarantine.",
                Double(quarantines.count)),
            single(
                "lockstep_slow_members", "The members of the view that a majority finds slow.",
                Double(slowMembers.count)),
        ]
    }

    /// The gauges of the actors. Groups of one type of actor share their families.
    private var actorMetrics: [MetricFamily] {
        var tables: [(table: NodeStatus.GaugeTable, rows: [(group: String, row: NodeStatus.GaugeTable.Row)])] = []
        for group in groups {
            for table in group.replica.gauges {
                let rows = table.rows.map { (group: group.name, row: $0) }
                if let index = tables.firstIndex(where: {
                    $0.table.columns == table.columns && $0.table.labels == table.labels
                }) {
                    tables[index].rows += rows
                } else {
                    tables.append((table, rows))
                }
            }
        }
        return tables.flatMap { table, rows in
            let labels: [MetricFamily.Label] = table.labels.enumerated().map { index, name in
                (name, rows.map { $0.row.labels[index] })
            }
            return table.columns.enumerated().map { index, column in
                var family = family(column.name, column.help, by: ("group", rows.map(\.group))) {
                    rows[$0].row.values[index]
                }
                family.furtherLabels = labels
                return family
            }
        }
    }

    /// Returns the metrics that replicas and histograms pass to swift-metrics themselves.
    private func recordedMetrics(by group: MetricFamily.Label) -> [MetricFamily] {
        [
            family("lockstep_updates_total", "The updates that the replica contains.", by: group) {
                Double(groups[$0].replica.updates)
            },
            family("lockstep_calls_total", "The updates, with each call of a batch counted.", by: group) {
                Double(groups[$0].replica.calls)
            },
            family("lockstep_queries_total", "The queries that the replica has answered.", by: group) {
                Double(groups[$0].replica.queries)
            },
            family("lockstep_slow_updates_total", "The calls that ran for over 5 ms.", by: group) {
                Double(groups[$0].replica.slowUpdates)
            },
            family("lockstep_divergences_total", "1 once replicas differ.", by: group) {
                groups[$0].replica.divergence == nil ? 0 : 1
            },
            updateDurations,
            MetricFamily(
                name: "lockstep_log_write_duration_seconds", kind: .histogram,
                help: "The time to make one batch durable.",
                values: [disk.map { .durations($0.writes) }]),
        ]
    }

    /// The histograms of the first groups, and the sum of all others under an empty name.
    private var updateDurations: MetricFamily {
        let first = groups.prefix(Self.histogramsMax)
        var others: DurationCounts?
        for counts in groups.dropFirst(first.count).compactMap(\.latency) {
            if others == nil { others = counts } else { others?.add(counts) }
        }
        return MetricFamily(
            name: "lockstep_update_duration_seconds", kind: .histogram,
            help: "The time from the ring to the result, for a sample of this node's updates.",
            label: ("group", first.map(\.name) + [""]),
            values: (first.map(\.latency) + [others]).map { $0.map { .durations($0) } })
    }

    private func single(_ name: String, _ help: String, _ value: Double?) -> MetricFamily {
        family(name, help, by: nil) { _ in value }
    }

    /// Returns a gauge or a counter. `value` takes an index of the label's values, so that no group is copied for it.
    private func family(
        _ name: String, _ help: String, by label: MetricFamily.Label?, _ value: (Int) -> Double?
    ) -> MetricFamily {
        MetricFamily(
            name: name, kind: name.hasSuffix("_total") ? .counter : .gauge, help: help, label: label,
            values: (0..<(label?.values.count ?? 1)).map { value($0).map { .number($0) } })
    }
}
