import Lockstep
import LockstepConsole

extension NodeStatus {
    /// Returns the status as readable text.
    ///
    /// - Parameter rates: The updates a second of each shard.
    func text(rates: [GroupID: Int] = [:], listsMethods: Bool = false) -> String {
        let processes = members.map { member in
            let notes = [
                member.isHeard ? nil : "NOT HEARD", member.role == .member ? nil : member.role.rawValue,
                "process \(member.processID)",
                member.link.map { "over \($0.rawValue)" },
            ]
            return "\(member.name) (\(notes.compactMap(\.self).joined(separator: ", ")))"
        }.joined(separator: ", ")
        let head = """
            \(members[rank].name) in \(cluster)\(age), view \(view), rank \(rank), \(pollers.text)
              members: \(processes)
              voters: \(voterList)

            """
        let silence =
            hearsMajority
            ? tolerance.map { "  the cluster tolerates \($0)\n" } ?? ""
            : "  no majority is heard. \(OutageAdvice.text)\n"
        let families = shardsByFamily
        let shards = Set(families.values.joined().map(\.id))
        let hosted = groups.filter { !shards.contains($0.id) }.map { group in
            let summary =
                families[group.id].map { text(ofShards: $0, map: group, rates: rates) }
                ?? group.text(on: members[rank].name, hasMajority: hearsMajority)
            let methods = listsMethods ? (families[group.id]?.first ?? group).methods : []
            return summary + methods.map { "    \($0)\n" }.joined()
        }.joined()
        return head + silence + (mirror?.text ?? "") + links + (rdma?.text ?? "") + changes.map(\.text).joined()
            + hosted
    }
}

extension NodeStatus {
    /// The shards of each sharded actor, by the group of its map, in the order of their numbers.
    var shardsByFamily: [GroupID: [Group]] {
        let byName = Dictionary(groups.map { ($0.id, $0) }) { first, _ in first }
        return groups.filter { $0.schema.type == "ShardMap" }.reduce(into: [:]) { families, map in
            let shards = Array(
                (0...).lazy.map { byName[GroupID("\(map.id)/\($0)")] }.prefix { $0 != nil }.compactMap(\.self))
            if !shards.isEmpty { families[map.id] = shards }
        }
    }

    /// Returns a table of a sharded actor's shards, and the problems of each.
    private func text(ofShards shards: [Group], map: Group, rates: [GroupID: Int]) -> String {
        let node = members[rank].name
        func row(_ cells: String...) -> String {
            zip(cells, [5, 14, 12]).map { $0.leftPadded(to: $1) }.joined()
                + "  \(cells[3].rightPadded(to: 16)) \(cells[4])"
        }
        let rows = shards.enumerated().map { index, shard in
            let here = shard.status.flatMap { $0.placement.replicas.contains(node) ? $0 : nil }
            return row(
                "\(index)", here?.entries.grouped ?? "-", here.flatMap { rates[$0.group]?.grouped } ?? "-",
                shard.state(on: node, hasMajority: hearsMajority),
                shard.status?.placement.replicas.joined(separator: ", ") ?? "")
        }
        let counts = Dictionary(grouping: shards.flatMap { $0.status?.placement.replicas ?? [] }) { $0 }
        let load = members.map { "\($0.name) \(counts[$0.name]?.count ?? 0)" }.joined(separator: ", ")
        let placement =
            shards[0].status.map { "placement \($0.placement.name)\($0.storage == nil ? "" : ", durable"); " } ?? ""
        // Most warnings hold for all shards alike.
        let problems = Dictionary(
            grouping: ([map] + shards).flatMap { group in group.problems.map { (group.id, $0) } }, by: \.1
        )
        .map { text, named in "\(named[0].0)\(named.count > 1 ? " and \(named.count - 1) more" : ""): \(text)" }
        .sorted()
        let lines =
            ["\(placement)replicas by member: \(load)", row("shard", "entries", "updates/s", "state", "replicas")]
            + rows + problems
        let states = Set(([map] + shards).map { $0.state(on: node, hasMajority: hearsMajority) })
        let state = states.subtracting(["active", "no replica here"]).min().map { "at least one \($0)" } ?? "active"
        return
            "  \(map.id): \(shards[0].schema.type) in \(shards.count == 1 ? "1 shard" : "\(shards.count) shards"), \(state)\n"
            + lines.map { "    \($0)\n" }.joined()
    }

    private var voterList: String {
        voters.map { voter in members.contains { $0.name == voter } ? voter : "\(voter) (ABSENT)" }
            .joined(separator: ", ")
    }

    /// The age of the cluster's state.
    private var age: String {
        let present = Timestamp.present
        return began.map { ", which began \(max(0, (present - $0).components.seconds).grouped) s ago" } ?? ""
    }

    /// The reason for each member's fabric, with members grouped by reason.
    private var links: String {
        let reached = members.filter { !($0.linkReason ?? "").isEmpty }
        return Dictionary(grouping: reached) {
            "over \($0.link?.rawValue ?? "nothing"), because \($0.linkReason ?? "")"
        }
        .sorted { $0.key < $1.key }
        .map { "  \($1.map(\.name).joined(separator: ", ")): \($0)\n" }.joined()
    }
}

extension NodeStatus.RDMA {
    fileprivate var text: String {
        """
          RDMA by \(device) port \(port): \(requests.grouped) writes of \(bytes.grouped) bytes, \(completions.grouped) \
        completions, \(wakes.grouped) wake-ups, \(registrations.grouped) buffers registered

        """
    }
}

extension [NodeStatus.Poller] {
    /// The mode of a single poller, or a line for each of several.
    fileprivate var text: String {
        guard count != 1 else { return self[0].mode.text }
        return "\(count) pollers\n"
            + enumerated().map { index, poller in
                let place = poller.numaNode.map { "on NUMA node \($0), " } ?? ""
                return "  poller \(index): \(place)\(poller.mode.text)"
            }.joined(separator: "\n")
    }
}

extension NodeStatus.Mode {
    fileprivate var text: String {
        switch self {
        case .spinning: "with a core of its own"
        case .sharing: "sharing its core"
        case .busy: "busy with one thing for a second"
        }
    }
}

extension ClusterView.ChangeReport {
    fileprivate var text: String {
        let accused = accusations.map { "    \($0.accuser) did not hear \($0.accused) (\($0.reason.rawValue))\n" }
        return "  \(self)\n" + accused.joined()
    }
}

extension GroupStatus.Storage {
    /// The last update on disk, such as `version 7 of 2025-01-31 12:00:00 UTC`.
    var lastUpdate: String {
        "version \(version.grouped)" + (time.map { " of \(utcText(Int($0.nanoseconds / 1_000_000_000)))" } ?? "")
    }

    fileprivate var text: String {
        let held = holders.isEmpty ? "no holders yet" : "held by \(holders.joined(separator: ", "))"
        let among = voters == holders ? "" : " of the voters \(voters.joined(separator: ", "))"
        let snapshot = snapshotVersion.map { "last snapshot at version \($0.grouped)" } ?? "no snapshot"
        return "durable, \(held)\(among); on this disk: \(lastUpdate), \(snapshot), \(bytes.grouped) bytes"
    }
}

extension JoinProgress {
    /// Returns the status of a joining node as readable text.
    func text(of address: StatusAddress) -> String { "\(address.node) is joining \(address.cluster): \(self)\n" }
}

extension NodeStatus.Group {
    /// Returns the group's lines in the status of a node.
    func text(on node: String, hasMajority: Bool) -> String {
        let summary = summary(on: node, hasMajority: hasMajority)
        let lines = ["  \(id): \(summary)"] + notes.map { "    \($0)" }
        return lines.map { $0 + "\n" }.joined()
    }

    private func summary(on node: String, hasMajority: Bool) -> String {
        let head = "\(schema.type), \(state(on: node, hasMajority: hasMajority))"
        guard let status else { return head }
        let level = status.level.map { ", level \($0)" } ?? ""
        let hash = status.stateHash.map { ", state \($0.hexadecimal)" } ?? ""
        return "\(head)\(level), \(status.updates.grouped) updates\(hash)"
    }

    fileprivate func state(on node: String, hasMajority: Bool) -> String {
        guard let status else { return "busy with an update" }
        return if !hasMajority {
            "waits for a majority"
        } else if !status.missing.isEmpty {
            "waits for \(status.missing.joined(separator: ", "))"
        } else if status.storage?.isRecovering == true {
            "recovering"
        } else if status.load != nil {
            "loading"
        } else if status.placement.suspension != nil {
            "suspended"
        } else if status.placement.restoring.contains(node) {
            "restoring"
        } else {
            status.isActive ? "active" : "no replica here"
        }
    }

    /// Notes on the group's placement and on any problems.
    private var notes: [String] {
        guard let status else { return [] }
        let placement = status.placement
        let parts = [
            ("with replicas on", placement.replicas), ("restoring", placement.restoring), ("spares", placement.spares),
        ]
        let places = parts.filter { !$1.isEmpty }.map { "\($0) \($1.joined(separator: ", "))" }.joined(separator: "; ")
        return ["placement \(placement.name)\(places.isEmpty ? "" : ", \(places)")", status.storage?.text].compactMap(
            \.self) + problems
    }

    fileprivate var problems: [String] {
        guard let status else { return [] }
        let placement = status.placement
        let transfers = [status.load == nil ? status.transfer : nil].compactMap {
            $0.map {
                "the state comes from \($0.source): \($0.bytes.grouped) bytes, \(Int($0.fraction * 100)) %, for \(time($0.duration))"
            }
        }
        let slow = status.slow.map { "\($0.name) has been behind the others for \(time($0.duration))" }
        let head: [String?] = [
            placement.suspension.map { "suspended: \($0)" },
            status.stateLoss.map { "acknowledged updates may be lost: \($0)" },
            status.load.map {
                "the state is being loaded from the disk: \(Int($0.fraction * 100)) % of \($0.bytes.grouped) bytes, for \(time($0.duration))"
            },
        ]
        return head.compactMap(\.self)
            + transfers + placement.warnings + slow + (status.divergence.map { ["\($0)"] } ?? []) + status.notes
    }

    private func time(_ duration: Duration) -> String {
        duration < .milliseconds(1) ? "under 1 ms" : "\(Int(duration / .milliseconds(1)).grouped) ms"
    }

    fileprivate var methods: [String] {
        schema.methods.filter { !$0.name.hasPrefix("lockstep.") }.map { method in
            let parameters = method.signature.dropLast().joined(separator: ", ")
            let result = method.signature.last ?? "Void"
            return "\(method.kind.rawValue.rightPadded(to: 6)) \(method.name): (\(parameters)) -> \(result)"
        }
    }
}

extension NodeStatus.Mirror {
    fileprivate var text: String {
        let lag = lagSeconds < 10 ? "\(Int(lagSeconds * 1000)) ms" : "\(Int(lagSeconds)) s"
        let notes = [obstacle, lacksWitness ? "The witness grants no lease." : nil, refusal].compactMap(\.self)
        return "  mirror: \(lag) and \(lagBytes) bytes behind, \(policy)\n" + notes.map { "    \($0)\n" }.joined()
    }
}
