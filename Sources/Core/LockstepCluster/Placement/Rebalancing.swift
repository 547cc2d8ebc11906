/// Chooses the fewest moves after which the replicas of each group are as far apart as they can be, and the members' loads are even.
///
/// The shards of one actor, a **family**, are even by themselves too, because one actor may have most of the data.
///
/// All members compute the same moves. Members are named by rank, and each group gets at most one move at a time.
package struct Rebalancing {
    /// The most replicas that a member receives at the same time.
    static let incomingMax = 512

    /// A group whose replicas may move.
    package struct Group {
        package let name: String
        /// The number of replicas that the group should have.
        package let count: Int
        package let replicas: [Int]
        /// The members that could take a replica.
        package let spares: [Int]
        /// The replicas whose members lack the labels of the placement.
        let misplaced: [Int]
        let family: Substring

        package init(name: String, count: Int, replicas: [Int], spares: [Int], misplaced: [Int] = []) {
            self.misplaced = misplaced
            self.name = name
            self.count = count
            self.replicas = replicas
            self.spares = spares
            family = Rebalancing.family(of: name)
        }
    }

    package struct Move: Equatable {
        package let group: String
        package let from: Int
        /// Nil if the group has one replica too many.
        package let to: Int?
    }

    private let sharing: [[Int]]
    private var loads: [Int]
    private var incoming: [Int]
    private var familyLoads: [Substring: [Int]]
    private var moves: [Move] = []

    /// - Parameters:
    ///   - loads: The replicas of each family, as they will be after the moves that have begun.
    ///   - incoming: The replicas that are on their way to each member.
    package static func moves(
        of groups: [Group], among members: [ClusterView.Member], loads: [Substring: ReplicaLoads],
        incoming: ReplicaLoads
    )
        -> [Move]
    {
        var plan = Rebalancing(
            sharing: members.map { member in members.map(member.sharing) },
            loads: members.map { member in loads.values.reduce(0) { $0 + $1[member.incarnation] } },
            incoming: members.map { incoming[$0.incarnation] },
            familyLoads: loads.mapValues { family in members.map { family[$0.incarnation] } })
        let rest = groups.filter { !plan.repair($0) }
        for (family, shards) in Dictionary(grouping: rest, by: \.family).sorted(by: { $0.key < $1.key }) {
            plan.level(shards, within: family)
        }
        let moved = Set(plan.moves.map(\.group))
        plan.level(rest.filter { !moved.contains($0.name) }, within: nil)
        return plan.moves
    }

    /// Returns the name of a shard's actor. Any other group is a family of its own.
    package static func family(of group: String) -> Substring { group.prefix { $0 != "/" } }

    /// Returns the replicas that a member has of a family, or of all groups.
    private func load(of member: Int, in family: Substring?) -> Int {
        family.map { familyLoads[$0]?[member] ?? 0 } ?? loads[member]
    }

    /// Returns the cost of a replica on `member` beside the replicas other than `former`.
    private func cost(of member: Int, in group: Group, without former: Int) -> Int {
        group.replicas.reduce(0) { $1 == former ? $0 : $0 + sharing[member][$1] }
    }

    /// Returns the amount by which a move takes the replicas of a group further apart.
    private func gain(_ group: Group, from: Int, to: Int) -> Int {
        cost(of: from, in: group, without: from) - cost(of: to, in: group, without: from)
    }

    private mutating func add(_ group: Group, from: Int, to: Int?) {
        moves.append(Move(group: group.name, from: from, to: to))
        loads[from] -= 1
        familyLoads[group.family]?[from] -= 1
        if let to {
            loads[to] = loads[to] + 1
            familyLoads[group.family]?[to] += 1
            incoming[to] = incoming[to] + 1
        }
    }

    /// Drops a surplus replica, or moves one away from a zone, rack or host that it shares. Returns false if there is no such move.
    private mutating func repair(_ group: Group) -> Bool {
        if group.replicas.count > group.count {
            let worth = { [self] (member: Int) in (cost(of: member, in: group, without: member), loads[member]) }
            let unwanted = group.misplaced.isEmpty ? group.replicas : group.misplaced
            if let from = unwanted.max(by: { worth($0) < worth($1) }) { add(group, from: from, to: nil) }
            return true
        }
        var best: (worth: (gain: Int, gap: Int), from: Int, to: Int)?
        for from in group.replicas {
            for to in group.spares where incoming[to] < Self.incomingMax {
                let worth = (gain(group, from: from, to: to), loads[from] - loads[to])
                // A move without a gain is never made, whatever the gap.
                let worthToBeat = best?.worth ?? (0, .max)
                if worth > worthToBeat { best = (worth, from, to) }
            }
        }
        if let best { add(group, from: best.from, to: best.to) }
        return best != nil
    }

    /// Moves replicas from the fullest members to the emptiest, as long as their loads differ by two or more.
    private mutating func level(_ groups: [Group], within family: Substring?) {
        func fullness(_ member: Int) -> (own: Int, all: Int) { (load(of: member, in: family), loads[member]) }
        var held = loads.indices.map { member in groups.indices.filter { groups[$0].replicas.contains(member) } }
        var takers = Array(loads.indices)
        while let to = takers.min(by: { fullness($0) < fullness($1) }) {
            let givers = loads.indices.filter { fullness($0).own >= fullness(to).own + 2 }.sorted {
                fullness($0) > fullness($1)
            }
            var found: (from: Int, index: Int)?
            for from in givers where found == nil && incoming[to] < Self.incomingMax {
                let index = held[from].first {
                    let keepsFamilyEven = load(of: from, in: groups[$0].family) > load(of: to, in: groups[$0].family)
                    return keepsFamilyEven && gain(groups[$0], from: from, to: to) >= 0
                        && groups[$0].spares.contains(to)
                }
                found = index.map { (from, $0) }
            }
            guard let (from, index) = found else {
                takers.removeAll { $0 == to }
                continue
            }
            add(groups[index], from: from, to: to)
            for member in groups[index].replicas { held[member].removeAll { $0 == index } }
        }
    }
}
