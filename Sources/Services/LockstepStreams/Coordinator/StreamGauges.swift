import Lockstep
import LockstepCollections
import Synchronization

/// Joins the state of the coordinator with the last surveys of the shards, for the metrics.
struct StreamGauges {
    let topics: ReplicatedSortedMap<String, Topic>
    let groups: ReplicatedSortedMap<String, ConsumerGroup>
    let positions: ReplicatedSortedMap<PositionKey, Position>
    let actors: ReplicatedSortedMap<ActorConsumer.Key, ActorConsumer>
    /// The stamps at which the unfinished transactions have begun.
    let transactions: [Int]
    let observations: NodeObservations

    func tables() -> [NodeStatus.GaugeTable] {
        var streamTable = NodeStatus.GaugeTable.streams
        var groupTable = NodeStatus.GaugeTable.consumerGroups
        var budget = LogLimits.gaugedEntriesMax
        let surveyed = observations.partitions.withLock { $0 }
        let shards = observations.surveyedShards.withLock { $0 }
        for (name, topic) in topics where shards.isSuperset(of: topic.homes) {
            let states = topic.partitions.map { surveyed[$0.id] ?? Partition() }
            func sum(_ value: (Partition) -> Int) -> Double { states.reduce(0) { $0 + Double(value($1)) } }
            streamTable.add(
                [name], values: [Double(states.count), sum { $0.end - $0.start }, sum(\.byteCount), sum(\.end)])

            for group in positions.groups(in: topic.number) {
                guard budget > 0 else { break }
                let committed = positions[PositionKey.all(of: group, in: topic.number)]
                let offsets = Dictionary(committed.map { ($0.key.partition, $0.value.offset) }) { $1 }
                groupTable.add(
                    [group, name],
                    values: [Double(groups[group]?.memberCount ?? 0), Self.lag(at: offsets, in: states)])
                budget -= states.count
            }
            for (key, actor) in actors.consumers(of: topic.number) {
                groupTable.add(
                    ["actor \(key.name)", name],
                    values: [1, Self.lag(at: actor.offsets, in: states) + Double(actor.inFlight)])
            }
        }
        var totals = NodeStatus.GaugeTable.streamTotals
        let age = transactions.min().map { max(0, Timestamp.present.milliseconds - $0 / 1000) } ?? 0
        totals.add(
            [],
            values: [
                Double(topics.count), Double(observations.misplacedCount.load(ordering: .relaxed)),
                Double(transactions.count),
                Double(age) / 1000,
            ])
        return [streamTable, groupTable, totals]
    }

    /// Returns the number of kept offsets from some offsets on. A Kafka client can commit any number.
    private static func lag(at offsets: [Int: Int], in partitions: [Partition]) -> Double {
        partitions.enumerated().reduce(0) {
            $0 + Double(max(0, $1.element.end - max(offsets[$1.offset, default: 0], $1.element.start)))
        }
    }
}
