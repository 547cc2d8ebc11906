import Lockstep

/// A Swift program as a member of a consumer group.
struct Consumer {
    /// The name that Kafka's tools show for the member's client.
    private static let clientID = "swift"
    /// The milliseconds after which the partitions of a dead member go to other members. It allows for ten missed heartbeats.
    private static let sessionTimeout = 10_000
    /// The milliseconds that a rebalance waits for an event to be handled, as with the default of Kafka's `max.poll.interval.ms`.
    private static let rebalanceTimeout = 300_000
    /// The time for which a cancelled task still tries to leave its group.
    private static let leaveTimeout = Duration.seconds(5)
    /// The usual strategies of Kafka's clients. Only the leader assigns, so a member need not implement a strategy that it names.
    private static let strategies = ["range", "roundrobin"]

    let streams: Streams
    let group: String
    let stream: String
    /// The member's ID; empty until the coordinator has given out an ID, and after the group has removed the member.
    var id = ""

    /// Joins the next generation, and returns the partitions of this member.
    mutating func join() async throws -> (ConsumerGroup.Membership, [Int]) {
        let subscription = ConsumerProtocol.subscription(to: [stream])
        let strategies = Self.strategies.map { ConsumerGroup.Strategy($0, subscription: subscription) }
        while true {
            do {
                if id.isEmpty { id = try await streams.newMember(for: Self.clientID) }
                var member = ConsumerGroup.Member(
                    id: id, client: Self.clientID, host: "", kind: ConsumerProtocol.protocolType,
                    strategies: strategies,
                    sessionTimeout: Self.sessionTimeout, rebalanceTimeout: Self.rebalanceTimeout)
                member.keepsGroup = true
                let joined = try await streams.join(group, as: member)
                let membership = ConsumerGroup.Membership(group: group, member: id, generation: joined.generation)
                let isLeader = joined.members.first?.id == id
                let assignment = try await streams.sync(membership, isLeader ? assignments(in: joined) : [:])
                return (membership, try partitions(in: assignment))
            } catch StreamError.unknownMember {
                id = ""
            } catch StreamError.rebalancing, StreamError.staleGeneration {
                // Another member has come or gone meanwhile.
            }
        }
    }

    /// Leaves the group, so that the other members need not wait for this member's session timeout.
    func leave() async {
        // If leaving fails, the group removes the member after that timeout.
        try? await streams.coordinator.within(Self.leaveTimeout).leave(group, member: id, instance: nil)
    }

    private func partitions(in assignment: [UInt8]) throws -> [Int] {
        guard !assignment.isEmpty else { return [] }
        do {
            return try ConsumerProtocol.assignedPartitions(in: assignment).filter { $0.topic == stream }.flatMap(
                \.partitions)
        } catch {
            throw LockstepError(
                .decodingFailed,
                "The leader of the consumer group \"\(group)\" has sent an assignment in an unknown format. Give that client a group of its own.",
                cause: error)
        }
    }

    /// Deals the partitions of each stream in turn to the members that subscribe to that stream. Returns the assignments by member.
    private func assignments(in group: ConsumerGroup) async throws -> [String: [UInt8]] {
        let subscriptions = group.members.map { member in
            let subscription = member.subscription(for: group.strategy) ?? []
            // A member whose subscription cannot be read gets no partitions, and the other members get them all.
            return (try? ConsumerProtocol.topics(in: subscription)) ?? []
        }
        var shares: [[ConsumerProtocol.TopicPartitions]] = group.members.map { _ in [] }
        for stream in try await streams.topics(Array(subscriptions.joined())).values {
            let subscribers = subscriptions.indices.filter { subscriptions[$0].contains(stream.name) }
            for (turn, member) in subscribers.enumerated() {
                let partitions = stride(from: turn, to: stream.homes.count, by: subscribers.count)
                shares[member].append((topic: stream.name, partitions: Array(partitions)))
            }
        }
        var assignments: [String: [UInt8]] = [:]
        for (member, share) in zip(group.members, shares) {
            assignments[member.id] = ConsumerProtocol.assignment(of: share)
        }
        return assignments
    }
}
