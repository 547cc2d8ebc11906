import LockstepShards

/// A set of streams with their consumer groups and transactions.
///
/// ```swift
/// let streams = try await node.streams()
/// let orders = try await streams.stream("orders", of: Order.self, partitions: 8)
/// try await orders.append(Order(item: "bolt"), key: "ann")
/// ```
///
/// Beside the ``StreamError`` that they name, all calls throw the `LockstepError` of any call of a group.
public struct Streams: Sendable {
    /// The name of the streams that `lockstep store --kafka-port` serves.
    public static let defaultName = "streams"

    package let name: String
    /// The number of members that keep each shard; nil for all members, and in a client.
    package let replicaCount: Int?
    package let arrivals: Arrivals
    let router: PartitionRouter
    let marked = MarkedTransactions()
    var coordinator: StreamCoordinator.Handle { router.coordinator }

    init(_ name: String, _ router: PartitionRouter, replicaCount: Int?, on node: Node?) {
        self.name = name
        self.router = router
        self.replicaCount = replicaCount
        arrivals = Arrivals(router, on: node)
    }

    /// Returns a stream, and creates it first if it does not exist.
    ///
    /// - Parameters:
    ///   - name: The name: 1 to 249 ASCII letters, digits, dots, underscores and hyphens.
    ///   - type: The type of the values. `[UInt8]` and `Data` are stored as they are, a `String` as UTF-8, and any other type as JSON.
    ///   - partitions: The number of partitions of a new stream, from 1 to 1,024.
    ///   - retention: The retention of a new stream. ``RecordStream/setRetention(_:)`` changes it later.
    /// - Throws: ``StreamError/invalidName(_:)``, ``StreamError/invalidPartitionCount(_:)``, ``StreamError/invalidRetention`` or
    ///   ``StreamError/limitReached(_:limit:)``.
    public func stream<Value>(
        _ name: String, of type: Value.Type = Value.self, partitions: Int = 1, retention: Retention = .standard
    )
        async throws -> RecordStream<Value>
    {
        try retention.checkTakesEffect()
        return RecordStream(try await open(name, partitions: partitions, retention.settings), in: self)
    }

    /// Returns all streams, in the order of their names.
    public func list() async throws -> [StreamDescription] {
        try await allTopics().map {
            StreamDescription(name: $0.name, partitionCount: $0.homes.count, retention: $0.settings.retention.inEffect)
        }
    }

    /// Deletes a stream with its records, and with the positions of its consumers. Its readers get ``StreamError/noSuchStream(_:)``.
    ///
    /// - Throws: ``StreamError/noSuchStream(_:)``.
    public func delete(_ name: String) async throws { try await delete(topic(name)) }

    /// Deletes a stream, and not a later stream of the same name.
    package func delete(_ known: Topic) async throws {
        let topic = try await coordinator.delete(known[0])
        await tellShards(of: topic) { shard, _ in try await shard.drop([topic.number]) }
    }

    /// Deletes a consumer group with its positions.
    ///
    /// - Throws: ``StreamError/noSuchGroup(_:)`` or ``StreamError/groupInUse(_:)``.
    public func deleteGroup(_ name: String) async throws { try await coordinator.deleteGroup(name) }

    /// Changes the number of shards. The partitions then move in the background, while they serve.
    ///
    /// - Throws: The errors of resizing a sharded actor.
    public func resize(toShards count: Int) async throws { try await router.shards.resize(to: count) }
}
