import Lockstep

/// A rule by which the coordinator shares partitions among the members of an ``IncrementalGroup``. The raw values are Kafka's `group.remote.assignor`.
package enum Assignor: String, Codable, Sendable, CaseIterable {
    /// The members get equally many partitions, and as few partitions as possible change their member.
    case uniform
    /// Each topic is cut into ranges. Members with the same topics get the same indices of topics with equally many partitions, as a join needs.
    case range

    /// The partitions of one topic, with the members that read them.
    struct Subscription {
        let partitions: [PartitionID]
        /// The places of the members, in the order in which they get ranges. There is at least one.
        let members: [Int]
    }

    /// Returns the partitions of each member.
    ///
    /// - Parameter previous: The partitions that each member has had so far.
    func assign(_ subscriptions: [Subscription], previous: [[PartitionID]]) -> [[PartitionID]] {
        let owners =
            switch self {
            case .uniform: Self.uniformOwners(of: subscriptions, previous: previous)
            case .range: subscriptions.map(Self.rangeOwners)
            }
        var shares = previous.map { _ in [PartitionID]() }
        for (subscription, owners) in zip(subscriptions, owners) {
            for (partition, owner) in zip(subscription.partitions, owners) { shares[owner].append(partition) }
        }
        return shares
    }

    private static func rangeOwners(of subscription: Subscription) -> [Int] {
        let (size, longerCount) = subscription.partitions.count.quotientAndRemainder(
            dividingBy: subscription.members.count)
        return subscription.members.enumerated().flatMap { place, member in
            repeatElement(member, count: place < longerCount ? size + 1 : size)
        }
    }

    /// Returns the member of each partition, topic by topic.
    private static func uniformOwners(of subscriptions: [Subscription], previous: [[PartitionID]]) -> [[Int]] {
        var previousOwners: [PartitionID: Int] = [:]
        for (member, partitions) in previous.enumerated() {
            for partition in partitions { previousOwners[partition] = member }
        }
        var loads = Loads(memberCount: previous.count)
        let kept: [[Int?]] = subscriptions.map { subscription in
            let members = Set(subscription.members)
            return subscription.partitions.map { partition in
                guard let owner = previousOwners[partition], members.contains(owner) else { return nil }
                return loads.add(to: owner)
            }
        }
        var owners = zip(subscriptions, kept).map { subscription, kept in
            kept.map { owner in
                if let owner { owner } else { loads.add(to: loads.lightest(of: subscription.members)) }
            }
        }
        // The members above the average, rounded up and then down, give first. Otherwise one member could give too many partitions, and get others back.
        for least in [loads.average, loads.average - 1, 0] {
            var hasMoved = true
            while hasMoved {
                hasMoved = false
                for (topic, subscription) in subscriptions.enumerated() {
                    if loads.balance(&owners[topic], among: subscription.members, above: least) { hasMoved = true }
                }
            }
        }
        return owners
    }

    /// The number of partitions of each member.
    private struct Loads {
        private var counts: [Int]

        init(memberCount: Int) { counts = Array(repeating: 0, count: memberCount) }

        /// The average load, rounded up.
        var average: Int { (counts.reduce(0, +) + counts.count - 1) / max(1, counts.count) }

        /// Counts a partition, and returns its member.
        mutating func add(to member: Int) -> Int {
            counts[member] += 1
            return member
        }

        func lightest(of members: [Int]) -> Int {
            members.reduce(members[0]) { counts[$1] < counts[$0] ? $1 : $0 }
        }

        /// Moves the partitions of one topic from the members above a load to members with at least two fewer. Returns true if any has moved.
        ///
        /// Each move lowers the sum of the squared loads, so repeated calls come to an end.
        mutating func balance(_ owners: inout [Int], among members: [Int], above least: Int) -> Bool {
            var taker = lightest(of: members)
            var hasMoved = false
            for place in owners.indices where counts[owners[place]] > max(least, counts[taker] + 1) {
                counts[owners[place]] -= 1
                owners[place] = add(to: taker)
                taker = lightest(of: members)
                hasMoved = true
            }
            return hasMoved
        }
    }
}
