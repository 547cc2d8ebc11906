import Lockstep

/// A set of streams with their consumer groups. One replicated group keeps them all.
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

    package let log: StreamLog.Handle
    let isClient: Bool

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
        RecordStream(try await open(name, partitions: partitions, retention: retention), in: self)
    }

    package func open(_ name: String, partitions: Int, retention: Retention) async throws -> StreamDescription {
        while true {
            if let present = try await log.describe([name]).first { return present }
            do {
                return try await log.create(name, partitionCount: partitions, retention, isTrial: false)
            } catch StreamError.streamExists {
                // Another caller was faster.
            }
        }
    }

    /// Returns all streams, in the order of their names.
    public func list() async throws -> [StreamDescription] { try await log.describe(nil) }

    /// Deletes a stream with its records, and with the positions of its consumers. Its readers get ``StreamError/noSuchStream(_:)``.
    ///
    /// - Throws: ``StreamError/noSuchStream(_:)``.
    public func delete(_ name: String) async throws { try await log.delete(name) }

    /// Deletes a consumer group with its positions.
    ///
    /// - Throws: ``StreamError/noSuchGroup(_:)`` or ``StreamError/groupInUse(_:)``.
    public func deleteGroup(_ name: String) async throws { try await log.deleteGroup(name) }
}

extension Node {
    /// Hosts a set of streams, and returns it. Every member but witnesses calls this once, with the same arguments.
    ///
    /// - Parameters:
    ///   - name: The name of the group. Sets with different names are independent, and can run on different pollers.
    ///   - options: The options of the group. The default is durable, and needs a node with a data directory.
    /// - Throws: The errors of hosting a group.
    public func streams(
        _ name: String = Streams.defaultName, options: GroupOptions = GroupOptions(durability: .everyMember)
    ) async throws
        -> Streams
    {
        var options = options
        // At the memory limit, operators must still be able to free memory, and consumers to read.
        options.allowedAtMemoryLimit.formUnion([
            "delete", "discard", "setRetention", "removeRecords", "trim", "follow", "newProducer", "newMember", "join",
            "sync", "heartbeat", "leave", "expireMembers", "commit", "deleteGroup", "removeActor",
        ])
        return Streams(
            log: try await host(GroupID(name), options: options) { StreamLog(actorSystem: $0) }, isClient: false)
    }
}

extension Client {
    /// Returns a set of streams that the members of the cluster host.
    ///
    /// - Throws: `groupNotHosted` if no member hosts the streams in time.
    public func streams(_ name: String = Streams.defaultName) async throws -> Streams {
        Streams(log: try await group(StreamLog.self, GroupID(name)), isClient: true)
    }
}
