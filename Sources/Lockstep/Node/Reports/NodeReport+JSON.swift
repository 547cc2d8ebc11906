extension NodeReport {
    /// The answer to `/status.json`.
    var json: String {
        let clients = resources.first { $0.kind == .clientConnections }?.used ?? 0
        return """
            {"cluster":\(text: cluster),"node":\(text: node),"time":\(Double(time) / 1e9),"state":\(text: state.rawValue),\
            "ready":\(notReady == nil),"notReady":\(text: notReady),"view":\(number: view),"clients":\(clients),\
            "problems":\(problems, Self.json),"hearsMajority":\(hearsMajority),\
            "tolerance":\(tolerance.map(Self.json) ?? "null"),"members":\(members, json(ofMember:)),"views":\(changes, Self.json),\
            "pollers":\(pollers, Self.json),"bucketSeconds":\(DurationHistogram.bounds, { $0.description }),\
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

    private static func json(_ tolerance: FailureTolerance) -> String {
        #"{"failures":\#(tolerance.failures),"limitingGroup":\#(text: tolerance.limitingGroup?.name)}"#
    }

    private func json(ofMember entry: (member: View.Member, link: NodeStatus.Link?)) -> String {
        let (member, link) = entry
        let labels = member.labels.sorted.map { "\(text: $0.key):\(text: $0.value)" }.joined(separator: ",")
        return """
            {"name":\(text: member.name),"role":\(text: member.role.rawValue),"processID":\(member.processID),\
            "address":\(text: member.address?.description),"labels":{\(labels)},"link":\(text: link?.rawValue),\
            "isHeard":\(!silent.contains(member.incarnation))}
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
        // `Node.host` accepts placements of one shard only.
        let shard = #"{"replicas":\#(group.replicas, { json($0.name) })}"#
        let log = group.log.map {
            #"{"version":\#($0.version),"snapshotVersion":\#(number: $0.snapshotVersion),"bytes":\#($0.bytes)}"#
        }
        return """
            {"name":\(text: group.name),"state":\(text: state.rawValue),"reason":\(text: group.reason),\
            "poller":\(group.poller),"shards":[\(shard)],"updates":\(replica.updates),\
            "queries":\(replica.queries),"slowUpdates":\(replica.slowUpdates),\
            "divergence":\(text: replica.divergence?.description),"latency":\(group.latency.map(json) ?? "null"),\
            "delayedBy":\(group.delayedBy, json),"log":\(log ?? "null")}
            """
    }

    private static func json(_ slow: GroupStatus.SlowMember) -> String {
        #"{"name":\#(text: slow.name),"positions":\#(slow.positions),"seconds":\#(slow.duration / .seconds(1))}"#
    }

    private static func json(_ counts: DurationHistogram.Counts) -> String {
        #"{"counts":\#(numbers: counts.buckets),"sumSeconds":\#(counts.seconds)}"#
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

// Interpolations that write JSON values.
extension DefaultStringInterpolation {
    fileprivate mutating func appendInterpolation(text: String?) {
        appendLiteral(text.map { "\"\($0.escaped(forJSON: true))\"" } ?? "null")
    }

    fileprivate mutating func appendInterpolation(number: UInt64?) { appendLiteral(number?.description ?? "null") }

    fileprivate mutating func appendInterpolation<let count: Int>(numbers: InlineArray<count, Int>) {
        var buffer = TextBuffer(capacity: 8 * numbers.count)
        for index in numbers.indices {
            if index > 0 { buffer.append(ascii: ",") }
            buffer.append(numbers[index])
        }
        appendLiteral("[\(String(decoding: buffer.bytes, as: UTF8.self))]")
    }

    fileprivate mutating func appendInterpolation<Item>(_ items: [Item], _ json: (Item) -> String) {
        appendLiteral("[\(items.map(json).joined(separator: ","))]")
    }
}
