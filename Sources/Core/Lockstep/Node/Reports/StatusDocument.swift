import FoundationEssentials

/// The status of a node as JSON: the answer to `/status.json`, which the live page shows, and a line of `lockstep status --json`.
///
/// Times are in seconds, and points in time in seconds since 1970. An absent value is left out.
package struct StatusDocument: Encodable {
    private let cluster, node, state: String
    private let time: Double
    private let ready, hearsMajority, isKeptOut: Bool
    private let notReady: String?
    private let view: UInt64?
    private let clients: Int
    private let portClients: [String: Int]
    private let problems: [NodeReport.Problem]
    private let tolerance: Tolerance?
    private let voters: [String]
    private let members: [Member]
    private let quarantines: [QuarantinedNode]
    private let views: [ViewChange]
    private let pollers: [Poller]
    private let bucketSeconds = DurationCounts.bounds
    private let groups: [Group]
    private let disk: Disk?
    private let mirror: Mirror?
    private let locks: [NodeStatus.Lock]
    private let gauges: [Gauges]
    private let resources: [Resource]

    private struct Gauges: Encodable {
        let group: String
        let table: NodeStatus.GaugeTable
    }

    package init(_ report: NodeReport) {
        cluster = report.cluster
        node = report.node
        state = report.state.rawValue
        time = Double(report.time) / 1e9
        ready = report.notReady == nil
        notReady = report.notReady
        hearsMajority = report.hearsMajority
        view = report.view
        voters = report.voters
        problems = report.problems
        locks = report.locks
        gauges = report.groups.flatMap { group in group.replica.gauges.map { Gauges(group: group.name, table: $0) } }
        clients = report.resources.first { $0.kind == .clientConnections }?.used ?? 0
        portClients = report.portClients
        tolerance = report.tolerance.map { Tolerance(failures: $0.failures, limitingGroup: $0.limitingGroup?.name) }
        members = report.members.map { member in
            Member(
                name: member.name, role: member.role.rawValue, processID: member.processID,
                address: member.address?.description, labels: member.labels.values,
                link: report.links[member.incarnation]?.rawValue, isHeard: !report.silent.contains(member.incarnation))
        }
        isKeptOut = report.isKeptOut
        quarantines = report.quarantines.map {
            QuarantinedNode(name: $0.node, reason: $0.reason.rawValue, seconds: $0.remaining / .seconds(1))
        }
        views = report.changes.map { change in
            ViewChange(
                view: change.view, time: Double(change.began.nanoseconds) / 1e9, reason: change.summary,
                seconds: (change.steps.last?.after ?? .zero) / .seconds(1))
        }
        pollers = report.pollers.map { Poller(mode: $0.mode.rawValue) }
        groups = report.groups.map(Group.init)
        disk = report.disk.map { Disk(path: $0.path, writtenBytes: $0.writtenBytes, writes: Histogram($0.writes)) }
        mirror = report.mirror.map {
            Mirror(
                fence: "\($0.policy)", isConnected: $0.isConnected, lagSeconds: $0.lagSeconds, lagBytes: $0.lagBytes,
                lacksWitness: $0.lacksWitness, obstacle: $0.obstacle, refusal: $0.refusal)
        }
        resources = report.resources.map {
            Resource(resource: $0.kind.rawValue, group: $0.group, used: $0.used, limit: $0.limit)
        }
    }

    /// Returns the document as one line of JSON.
    package func encoded() throws -> String {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        return String(decoding: try encoder.encode(self), as: UTF8.self) + "\n"
    }

    private struct Tolerance: Encodable {
        let failures: Int
        let limitingGroup: String?
    }

    private struct Member: Encodable {
        let name, role: String
        let processID: Int32
        let address: String?
        let labels: [String: String]
        let link: String?
        let isHeard: Bool
    }

    private struct QuarantinedNode: Encodable {
        let name, reason: String
        let seconds: Double
    }

    private struct ViewChange: Encodable {
        let view: UInt64
        let time: Double
        let reason: String
        let seconds: Double
    }

    private struct Mirror: Encodable {
        let fence: String
        let isConnected: Bool
        let lagSeconds: Double
        let lagBytes: Int
        let lacksWitness: Bool
        let obstacle, refusal: String?
    }

    private struct Poller: Encodable {
        let mode: String
    }

    private struct Group: Encodable {
        let name, state: String
        let reason, divergence: String?
        let poller, entries, queries, slowUpdates: Int
        let updates, calls: UInt64
        let replicas: [String]
        let latency: Histogram?
        let delayedBy: [Delay]
        let log: NodeReport.Group.Log?

        init(_ group: NodeReport.Group) {
            name = group.name
            reason = group.reason
            poller = group.poller
            log = group.log
            state = (group.busySeconds > 0 ? .busy : group.state).rawValue
            updates = group.replica.updates
            queries = group.replica.queries
            slowUpdates = group.replica.slowUpdates
            divergence = group.replica.divergence?.description
            calls = group.replica.calls
            entries = group.replica.entries
            replicas = group.replicas.map(\.name)
            latency = group.latency.map(Histogram.init)
            delayedBy = group.delayedBy.map {
                Delay(name: $0.name, positions: $0.positions, seconds: $0.duration / .seconds(1))
            }
        }
    }

    private struct Delay: Encodable {
        let name: String
        let positions: UInt64
        let seconds: Double
    }

    private struct Histogram: Encodable {
        let counts: [Int]
        let sumSeconds: Double

        init(_ durations: DurationCounts) {
            counts = durations.buckets.indices.map { durations.buckets[$0] }
            sumSeconds = durations.seconds
        }
    }

    private struct Disk: Encodable {
        let path: String
        let writtenBytes: Int
        let writes: Histogram
    }

    private struct Resource: Encodable {
        let resource: String
        let group: String?
        let used, limit: Int
    }
}
