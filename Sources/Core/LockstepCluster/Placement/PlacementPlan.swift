/// A placement as the members compare it: everything but a user's own function.
package enum PlacementPlan: Codable, Sendable, Hashable {
    case everyone(atLeast: Int)
    /// Only members that have all of the labels get replicas.
    case spread(replicas: Int, atLeast: Int, labels: NodeLabels)
    case custom(String)

    /// The number of replicas that the plan asks for, if it has one.
    package var replicaCount: Int? { if case .spread(let count, _, _) = self { count } else { nil } }

    package var isEveryone: Bool { if case .everyone = self { true } else { false } }

    /// The number of replicas below which the group is suspended.
    package var least: Int {
        switch self {
        case .everyone(let least), .spread(_, let least, _): least
        case .custom: 1
        }
    }

    /// True if the members have to exchange the results of their placement functions.
    package var isCustom: Bool { if case .custom = self { true } else { false } }

    /// Returns true if a member has the labels that the plan asks for.
    package func admits(_ member: ClusterView.Member) -> Bool {
        guard case .spread(_, _, let labels) = self else { return true }
        return labels.values.allSatisfy { member.labels[$0.key] == $0.value }
    }

    /// The reason why the plan is invalid; nil if it is valid.
    var problem: String? {
        switch self {
        case .everyone(let least):
            least > 0 ? nil : "A placement needs at least 1 replica, not \(least)."
        case .spread(let replicas, let least, let labels):
            if !(1...64).contains(replicas) {
                "A group has 1 to 64 replicas, not \(replicas)."
            } else if !(1...replicas).contains(least) {
                "`atLeast` is \(least); it must be 1 to \(replicas), the number of replicas."
            } else if !labels.isValid {
                "No node can have the labels \(labels). A node has at most \(NodeLabels.countMax) labels of \(NodeLabels.bytesMax) bytes."
            } else {
                nil
            }
        case .custom(let name):
            name.utf8.count <= 64 ? nil : "A placement's name has at most 64 bytes: shorten \"\(name)\"."
        }
    }

    /// Keeps the current replicas, and adds others until there are enough. Each goes to the member that shares least with those that
    /// are chosen already. Ties go to a voting member, then to the lowest load, and then to the lowest rank.
    package func assign(_ request: ReplicaPlacement.Context, _ loads: ReplicaLoads = ReplicaLoads()) -> [ClusterView
        .Member]
    {
        guard let count = replicaCount else { return request.members }
        let members = request.members.filter(admits)
        var chosen = request.current.filter(members.contains)
        while chosen.count < count {
            let costs = members.filter { !chosen.contains($0) }.map { member in
                let sharing = chosen.reduce(0) { $0 + $1.sharing(with: member) }
                return (member, cost: (sharing, member.role.mayVote ? 0 : 1, loads[member.incarnation], member.rank))
            }
            guard let (next, _) = costs.min(by: { $0.cost < $1.cost }) else { break }
            chosen.append(next)
        }
        return chosen.sorted { $0.rank < $1.rank }
    }
}

extension PlacementPlan: CustomStringConvertible {
    package var description: String {
        switch self {
        case .everyone(let least): "everyone" + (least > 1 ? ", at least \(least)" : "")
        case .spread(let replicas, let least, let labels):
            "\(replicas) replicas\(labels.values.isEmpty ? "" : " where \(labels)"), at least \(least)"
        case .custom(let name): "\"\(name)\""
        }
    }
}

extension ClusterView.Member {
    /// Returns the cost of two replicas of a group on these members. One shared zone outweighs all shared racks, and a rack all hosts.
    func sharing(with other: ClusterView.Member) -> Int {
        NodeLabels.levels.reduce(0) { cost, level in
            cost << 8 + (labels[level] != nil && labels[level] == other.labels[level] ? 1 : 0)
        }
    }
}

/// The number of replicas that each member has, by incarnation.
package struct ReplicaLoads: Codable, Sendable {
    private var counts: [UInt64: Int] = [:]

    package init() {}

    subscript(node: UInt64) -> Int { counts[node] ?? 0 }

    package mutating func add(_ nodes: Set<UInt64>, count: Int = 1) {
        for node in nodes { counts[node] = self[node] + count == 0 ? nil : self[node] + count }
    }
}
