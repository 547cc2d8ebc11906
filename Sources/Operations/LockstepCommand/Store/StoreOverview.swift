import FoundationEssentials
import Lockstep
import LockstepConsole
import LockstepStore

/// The state of a store as its operator sees it: the service, and not the groups inside it.
struct StoreOverview {
    /// The fields of a node's `/status.json` that the overview uses.
    private struct Node: Decodable {
        struct Member: Decodable {
            let name: String
            let isHeard: Bool
        }

        struct Tolerance: Decodable { let failures: Int }

        struct Group: Decodable { let name: String }

        struct Resource: Decodable {
            let resource: String
            let used, limit: Int
        }

        struct Gauges: Decodable {
            struct Table: Decodable {
                struct Column: Decodable { let name: String }

                struct Row: Decodable { let values: [Double] }

                let columns: [Column]
                let rows: [Row]
            }

            let group: String
            let table: Table
        }

        let cluster, node: String
        let notReady: String?
        let view: UInt64?
        var clients: Int
        let portClients: [String: Int]
        let problems: [NodeReport.Problem]
        let tolerance: Tolerance?
        let voters: [String]
        let members: [Member]
        let groups: [Group]
        let gauges: [Gauges]
        let resources: [Resource]
    }

    private static let firstShard = "\(Namespace.defaultName)/0"

    /// The nodes that have answered.
    private let nodes: [Node]
    /// The node that has the latest view.
    private let latest: Node

    /// Asks the nodes of one cluster, and leaves out those that do not answer. Returns nil unless the cluster is a store.
    init?(asking routes: [OrderRoute]) throws {
        nodes = try routes.compactMap { route in
            guard let document: String = try? route.ask(.document) else { return nil }
            var node = try JSONDecoder().decode(Node.self, from: Data(document.utf8))
            // From another host, this command is a client of the node too.
            if case .remote = route { node.clients = max(0, node.clients - 1) }
            return node
        }
        let isStore = nodes.contains { $0.groups.contains { $0.name == Self.firstShard } }
        guard isStore, let latest = nodes.max(by: { ($0.view ?? 0) < ($1.view ?? 0) }) else { return nil }
        self.latest = latest
    }

    var text: String {
        let rows = [
            ("nodes", members), ("keys", keys), ("memory", memory), ("topics", sum(of: "lockstep_streams")?.grouped),
            ("files", files), ("clients", clients),
        ]
        let lines = rows.compactMap { name, value in value.map { "  \(name.rightPadded(to: 8)) \($0)" } }
        let advice = problems.isEmpty ? [] : [""] + problems + ["`lockstep status --groups` has the details."]
        return ([health] + lines + advice).map { $0 + "\n" }.joined()
    }

    // MARK: - Health

    var serves: Bool { nodes.contains { $0.notReady == nil } }

    /// The problem of a store that an import or an undo has not given back to its clients; nil for any other store.
    var unfinishedImport: (text: String, advice: String)? {
        guard values(of: "lockstep_store_importing").values.contains(1) else { return nil }
        return (
            "The store refuses writers, because an import or `lockstep undo --keys` has not finished.",
            "If that command no longer runs, run it again."
        )
    }

    private var health: String {
        let state =
            if !serves {
                "does not serve"
            } else if !problems.isEmpty {
                "serves, but needs attention"
            } else {
                "is healthy"
            }
        let tolerance = latest.tolerance.map { tolerance in
            switch tolerance.failures {
            case ...0: " It tolerates no more failures."
            case 1: " It tolerates 1 more failure."
            default: " It tolerates \(tolerance.failures) more failures."
            }
        }
        return "The store \"\(latest.cluster)\" \(state).\(tolerance ?? "")"
    }

    private var absentVoters: [String] {
        latest.voters.filter { voter in !latest.members.contains { $0.name == voter } }
    }

    private var members: String {
        let present = latest.members.map { $0.isHeard ? $0.name : "\($0.name) (NOT HEARD)" }
        return (present + absentVoters.map { "\($0) (ABSENT)" }).joined(separator: ", ")
    }

    private var problems: [String] { problemsOfNodes + (unfinishedImport.map { ["\($0.text) \($0.advice)"] } ?? []) }

    /// Each problem once, with the nodes that report it.
    private var problemsOfNodes: [String] {
        let reported = nodes.flatMap { node in
            let sentences = node.problems.map { "\($0.text) \($0.advice)" }
            let obstacle = node.problems.contains { $0.severity == .failure } ? nil : node.notReady
            return (sentences + [obstacle].compactMap(\.self)).map { (node: node.node, sentence: $0) }
        }
        let lines = Dictionary(grouping: reported, by: \.sentence).map { sentence, reports in
            "\(reports.map(\.node).joined(separator: ", ")): \(sentence)"
        }
        guard lines.isEmpty else { return lines.sorted() }
        return absentVoters.map { "The node \"\($0)\" is not in the cluster. Start it." }
    }

    // MARK: - Figures

    /// Returns the value of a gauge in each group that has it. Of several replicas, the first counts.
    private func values(of gauge: String) -> [String: Int] {
        var values: [String: Int] = [:]
        for gauges in nodes.flatMap(\.gauges) where values[gauges.group] == nil {
            guard let column = gauges.table.columns.firstIndex(where: { $0.name == gauge }) else { continue }
            values[gauges.group] = gauges.table.rows.first.map { Int($0.values[column]) }
        }
        return values
    }

    private func sum(of gauge: String) -> Int? {
        let values = values(of: gauge).values
        return values.isEmpty ? nil : values.reduce(0, +)
    }

    private var keys: String {
        let shards = latest.groups.map(\.name).filter { $0.hasPrefix("\(Namespace.defaultName)/") }
        let counts = values(of: "lockstep_store_keys")
        let known = shards.compactMap { counts[$0] }
        let sum = known.reduce(0, +).grouped
        return known.count == shards.count
            ? sum : "\(sum) in the \(known.count) of \(shards.count) shards that were seen"
    }

    private var memory: String? {
        let uses = nodes.compactMap { node in
            node.resources.first { $0.resource == ResourceUse.Kind.memory.rawValue }.map { (node.node, $0) }
        }
        guard let (name, fullest) = uses.max(by: { $0.1.used < $1.1.used }) else { return nil }
        return "\(Self.size(fullest.used)) of \(Self.size(fullest.limit)) on \(name)"
            + (uses.count > 1 ? ", which uses the most" : "")
    }

    private var files: String? {
        // The root of the files is there from the start.
        guard let count = sum(of: "lockstep_files"), count > 1, let bytes = sum(of: "lockstep_files_used_bytes") else {
            return nil
        }
        return "\((count - 1).grouped), with \(Self.size(bytes))"
    }

    private var clients: String {
        let ports = nodes.reduce(into: [String: Int]()) { $0.merge($1.portClients, uniquingKeysWith: +) }
        let counts = ports.sorted { $0.key > $1.key }.map { "\($1.grouped) of \($0)" }
        let others = nodes.reduce(0) { $0 + $1.clients }
        let scope = nodes.count < latest.members.count ? ", on \(nodes.map(\.node).joined(separator: " and "))" : ""
        return (counts + ["\(others.grouped) of Lockstep"]).joined(separator: ", ") + scope
    }

    private static func size(_ bytes: Int) -> String {
        bytes < 10 << 20 ? "\((bytes >> 10).grouped) KiB" : "\((bytes >> 20).grouped) MiB"
    }
}
