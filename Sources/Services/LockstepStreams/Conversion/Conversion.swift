import Lockstep

/// Brings the streams of version 0.1.0 into the coordinator and the shards. Each step can be repeated after a crash.
struct Conversion {
    let former: StreamLog.Handle
    let streams: Streams

    /// Copies the names, the positions and the actors, and then moves one partition after the other.
    func run() async throws {
        let coordinator = streams.coordinator
        if try await !coordinator.hasConverted() {
            let state = try await former.freeze()
            var count = 0
            while case let positions = try await former.positions(after: count), !positions.isEmpty {
                try await coordinator.convert(positions: positions)
                count += positions.count
            }
            try await coordinator.convert(state)
        }
        for topic in try await streams.allTopics() {
            for index in topic.homes.indices where topic.homes[index] == Topic.formerGroup {
                try await PartitionMove(of: topic[index], in: streams, former: former).run()
                _ = try await former.removeRecords(before: [Position(PartitionName(topic.name, index), offset: -1)])
            }
        }
    }

    /// True once the former group has nothing left, not even calls of actors.
    var isComplete: Bool {
        get async throws {
            guard try await streams.isConverted else { return false }
            return try await former.busyActors().isEmpty
        }
    }
}
