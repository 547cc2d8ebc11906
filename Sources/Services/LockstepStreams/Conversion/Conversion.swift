import Lockstep
import Logging

/// Brings the streams of version 0.1.0 into the coordinator and the shards. Each step can be repeated after a crash.
actor Conversion {
    private static let fullDiskPause = Duration.seconds(10)

    private var former: StreamLog.Handle?
    private let streams: Streams
    private let node: Node
    private let hostFormer: @Sendable () async throws -> StreamLog.Handle

    init(
        of former: StreamLog.Handle?, to streams: Streams, on node: Node,
        _ hostFormer: @escaping @Sendable () async throws -> StreamLog.Handle
    ) {
        self.former = former
        self.streams = streams
        self.node = node
        self.hostFormer = hostFormer
    }

    func step() async throws {
        let coordinator = streams.coordinator
        let hasConverted = try await coordinator.hasConverted()
        if hasConverted == false {
            guard former != nil else { return }
            throw LockstepError(
                .unsupported,
                "The cluster has begun its streams without this node's streams of version 0.1.0. Restore all nodes from the backup, or delete the group \"\(streams.name)\"."
            )
        }
        // A node with a new directory knows nothing of the former group, which cannot recover without that node.
        if former == nil {
            guard try await hasConverted == nil ? true : !remainingPartitions().isEmpty else { return }
            let answers = await concurrently(coordinator.group.members) {
                try await coordinator.on($0).hasFormerGroup()
            }
            guard try answers.contains(where: { try $0.get() }) else { return try await coordinator.convert(nil) }
            former = try await hostFormer()
        }
        // The query ends the conversion on all nodes once the group is deleted.
        _ = try await former?.busyActors()
        guard let former, former.group.isLedHere else { return }
        if hasConverted == nil { try await copyCoordinatorState(of: former) }
        do { try await moveRecords(of: former) } catch let error as LockstepError where error.isDiskNearlyFull {
            node.logger.warning(
                "the conversion of the streams waits for room on a disk; enlarge the disk, or delete a topic")
            return try await Task.sleep(for: Self.fullDiskPause)
        }
        if try await busyActors().isEmpty { try await node.delete(former.group.id) }
    }

    /// Returns the actors for which the former group still has calls. These calls must run before any new call.
    func busyActors() async throws -> [ActorConsumer.Key] {
        do { return try await former?.busyActors() ?? [] } catch let error as LockstepError
            where error.code == .groupDeleted
        { return [] }
    }

    private func remainingPartitions() async throws -> [PartitionAddress] {
        try await streams.router.topics(nil).values.filter { $0.homes.contains(Topic.formerGroup) }.flatMap { topic in
            topic.partitions.filter { topic.homes[$0.id.index] == Topic.formerGroup }
        }
    }

    private func copyCoordinatorState(of former: StreamLog.Handle) async throws {
        node.logger.notice(
            "the streams of version 0.1.0 are converted, and each partition serves when it has been copied")
        let state = try await former.freeze()
        var count = 0
        while case let positions = try await former.positions(after: count), !positions.isEmpty {
            try await streams.coordinator.convert(positions: positions)
            count += positions.count
        }
        try await streams.coordinator.convert(state)
    }

    private func moveRecords(of former: StreamLog.Handle) async throws {
        while case let partitions = try await remainingPartitions(), !partitions.isEmpty {
            // An operator may have deleted a topic to make room.
            for name in try await Set(former.names()).subtracting(streams.allTopics().map(\.name)) {
                try await former.delete(name)
            }
            for partition in partitions { try await PartitionMove(of: partition, in: streams, former: former).run() }
        }
    }
}
