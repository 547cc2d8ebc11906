// The texts are appended piece by piece: a node with 1,000 groups has 27,000 lines of metrics.

extension NodeReport {
    /// The metrics in the text format of Prometheus.
    var prometheusText: String { metrics.reduce(into: "") { $1.write(to: &$0) } }

    /// The answer to `/status.json`.
    var json: String {
        let clients = resources.first { $0.kind == .clientConnections }?.used ?? 0
        return """
            {"cluster":\(text: cluster),"node":\(text: node),"time":\(Double(time) / 1e9),"state":\(text: state.rawValue),\
            "ready":\(notReady == nil),"notReady":\(text: notReady),"view":\(number: view),"clients":\(clients),\
            "problems":\(problems, Self.json),"members":\(members, Self.json),"views":\(changes, Self.json),\
            "pollers":\(pollers, Self.json),"bucketSeconds":\(DurationHistogram.bounds, \.description),\
            "groups":\(groups, Self.json),"disk":\(disk.map(Self.json) ?? "null"),"locks":\(locks, Self.json),\
            "resources":\(resources, Self.json)}

            """
    }

    private static func json(_ text: String) -> String { "\(text: text)" }

    private static func json(_ poller: PollerReport) -> String { #"{"mode":\#(text: poller.mode.rawValue)}"# }

    private static func json(_ problem: NodeProblem) -> String {
        """
        {"severity":\(text: problem.severity.rawValue),"topic":\(text: problem.topic.rawValue),\
        "text":\(text: problem.text),"advice":\(text: problem.advice)}
        """
    }

    private static func json(_ entry: (member: View.Member, link: NodeStatus.Link?)) -> String {
        let (member, link) = entry
        let labels = member.labels.sorted.map { "\(text: $0.key):\(text: $0.value)" }.joined(separator: ",")
        return """
            {"name":\(text: member.name),"role":\(text: member.role.rawValue),"processID":\(member.processID),\
            "address":\(text: member.address?.description),"labels":{\(labels)},"link":\(text: link?.rawValue)}
            """
    }

    private static func json(_ change: ViewChangeReport) -> String {
        """
        {"view":\(change.view),"time":\(Double(change.began.nanoseconds) / 1e9),"reason":\(text: change.summary),\
        "seconds":\((change.steps.last?.after ?? .zero) / .seconds(1))}
        """
    }

    private static func json(_ group: GroupReport) -> String {
        let (state, replica) = (group.busySeconds > 0 ? .busy : group.state, group.replica)
        let log = group.log.map {
            #"{"version":\#($0.version),"snapshotVersion":\#(number: $0.snapshotVersion),"bytes":\#($0.bytes)}"#
        }
        return """
            {"name":\(text: group.name),"state":\(text: state.rawValue),"reason":\(text: group.reason),\
            "poller":\(group.poller),"replicas":\(group.replicas.map(\.name), json),"updates":\(replica.updates),\
            "queries":\(replica.queries),"slowUpdates":\(replica.slowUpdates),\
            "divergence":\(text: replica.divergence?.description),"latency":\(group.latency.map(json) ?? "null"),\
            "delayedBy":\(group.delayedBy, json),"log":\(log ?? "null")}
            """
    }

    private static func json(_ slow: GroupStatus.SlowMember) -> String {
        #"{"name":\#(text: slow.name),"positions":\#(slow.positions),"seconds":\#(slow.duration / .seconds(1))}"#
    }

    private static func json(_ counts: DurationHistogram.Counts) -> String {
        #"{"counts":\#(counts.buckets, \.description),"sumSeconds":\#(counts.seconds)}"#
    }

    private static func json(_ disk: DiskReport) -> String {
        #"{"path":\#(text: disk.path),"writtenBytes":\#(disk.writtenBytes),"writes":\#(json(disk.writes))}"#
    }

    private static func json(_ lock: LockStatus) -> String {
        """
        {"name":\(text: lock.name),"capacity":\(lock.capacity),"holders":\(lock.holders, json),\
        "waiters":\(lock.waiters, json),"waiting":\(lock.waiting)}
        """
    }

    private static func json(_ use: ResourceUse) -> String {
        #"{"resource":\#(text: use.kind.rawValue),"group":\#(text: use.group),"used":\#(use.used),"limit":\#(use.limit)}"#
    }
}

extension MetricFamily {
    private static let bounds = (DurationHistogram.bounds.map(\.description) + ["+Inf"]).map { "le=\"\($0)\"} " }

    fileprivate func write(to text: inout String) {
        guard !samples.isEmpty else { return }
        func line(_ first: String, _ second: String, _ value: String) {
            text += first
            text += second
            text += value
            text += "\n"
        }
        text += "# HELP \(name) \(help)\n# TYPE \(name) \(kind.rawValue)\n"
        for sample in samples {
            let opening = label.map { "{\($0)=\"\(sample.label.escaped(forJSON: false))\"" }
            let labels = opening.map { $0 + "} " } ?? " "
            switch sample.value {
            case .number(let value):
                line(name, labels, Int(exactly: value)?.description ?? value.description)
            case .durations(let counts):
                let start = "\(name)_bucket\(opening ?? "")\(opening == nil ? "{" : ",")"
                var (total, digits) = (0, "0")
                for (bound, count) in zip(Self.bounds, counts.buckets) {
                    total += count
                    if count > 0 { digits = total.description }
                    line(start, bound, digits)
                }
                line(name + "_sum", labels, counts.seconds.description)
                line(name + "_count", labels, digits)
            }
        }
    }
}

extension String {
    /// Returns the text as it stands between quotation marks. Prometheus escapes no control character but the line feed.
    fileprivate func escaped(forJSON: Bool) -> String {
        guard utf8.contains(where: { $0 < 0x20 || $0 == 0x22 || $0 == 0x5C }) else { return self }
        return unicodeScalars.map { scalar in
            switch scalar {
            case "\"", "\\": "\\\(scalar)"
            case "\n": "\\n"
            case ..<" " where forJSON: "\\u00\(scalar.value / 16)\(String(scalar.value % 16, radix: 16))"
            default: String(scalar)
            }
        }.joined()
    }
}

// The values of JSON.
extension DefaultStringInterpolation {
    fileprivate mutating func appendInterpolation(text: String?) {
        appendLiteral(text.map { "\"\($0.escaped(forJSON: true))\"" } ?? "null")
    }

    fileprivate mutating func appendInterpolation(number: UInt64?) { appendLiteral(number?.description ?? "null") }

    fileprivate mutating func appendInterpolation<Item>(_ items: [Item], _ json: (Item) -> String) {
        appendLiteral("[\(items.map(json).joined(separator: ","))]")
    }
}
