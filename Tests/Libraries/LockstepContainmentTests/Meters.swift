import LockstepShards
import LockstepTesting
import Testing

// Releases of one actor. None of the changed methods checks the group's level.

enum FirstPrice {
    @Replicated(key: String.self) distributed actor Meter {
        typealias Change = Int
        typealias Effect = Int
        private var owed = 0

        distributed func use(_ units: Int) -> Int {
            owed += units * 2
            return owed
        }

        distributed func bill(_ units: Int) {
            owed += units * 2
            publish(owed)
            perform(owed)
        }

        distributed func quote(_ units: Int) -> Int { units * 2 }
        @Query distributed func debt() -> Int { owed }
    }
}

enum SecondPrice {
    @Replicated(key: String.self) distributed actor Meter {
        typealias Change = Int
        typealias Effect = Int
        private var owed = 0

        distributed func use(_ units: Int) -> Int {
            owed += units * 3
            return owed
        }

        distributed func bill(_ units: Int) {
            owed += units * 3
            publish(owed)
            perform(owed)
        }

        distributed func quote(_ units: Int) -> Int { units * 3 }
        @Query distributed func debt() -> Int { owed }
    }
}

enum Counting {
    @Replicated(key: String.self, level: 2) distributed actor Meter {
        typealias Change = Int
        typealias Effect = Int
        private var owed = 0
        @Since(2) private var uses = 0

        distributed func use(_ units: Int) -> Int {
            owed += units * 2
            uses += 1
            return owed
        }

        @Query distributed func debt() -> Int { owed }
        @Query distributed func useCount() -> Int { uses }
    }
}

enum CountingAtOnce {
    @Replicated(key: String.self, level: 2) distributed actor Meter {
        typealias Change = Int
        typealias Effect = Int
        private var owed = 0
        private var uses = 0

        @Query distributed func debt() -> Int { owed }
    }
}

enum Rekeyed {
    struct Customer: RawRepresentable, ShardKey { let rawValue: String }

    @Replicated(key: Customer.self, level: 2) distributed actor Meter {
        typealias Change = Int
        typealias Effect = Int
        private var owed = 0
        @Since(2) private var uses = 0

        @Query distributed func debt() -> Int { owed }
    }
}

enum MeterRelease: UInt64, CaseIterable {
    case firstPrice = 1
    case secondPrice, counting, countingAtOnce, rekeyed

    /// Hosts the release in two shards. `perform` gets each effect.
    @discardableResult
    func host(
        on node: Node, options: GroupOptions, perform: @escaping @Sendable (Int) -> Void = { _ in }
    ) async throws -> any ShardedHandle {
        var options = options
        options.build = rawValue
        options.repairPause = .milliseconds(20)
        func host<Meter: ReplicatedActor>(_ make: @escaping @Sendable (LockstepSystem) -> Meter) async throws
            -> any ShardedHandle
        where Meter.Sharded: ShardedHandle<Meter>, Meter.Effect == Int {
            try await node.host("meters", shards: 2, options: options, performing: { owed, _ in perform(owed) }, make)
        }
        return switch self {
        case .firstPrice: try await host { FirstPrice.Meter(actorSystem: $0) }
        case .secondPrice: try await host { SecondPrice.Meter(actorSystem: $0) }
        case .counting: try await host { Counting.Meter(actorSystem: $0) }
        case .countingAtOnce: try await host { CountingAtOnce.Meter(actorSystem: $0) }
        case .rekeyed: try await host { Rekeyed.Meter(actorSystem: $0) }
        }
    }
}

extension TestCluster {
    /// Lets a node leave, and starts it again without any group.
    func restart(_ name: String) async throws -> Node {
        try await self[name].leave()
        try await start([name])
        return try self[name]
    }

    /// Hosts the first release on all nodes, and returns the handle of the last node.
    @discardableResult
    func hostFirstPrice() async throws -> FirstPrice.Meter.Sharded {
        var handle: (any ShardedHandle)?
        for name in names { handle = try await MeterRelease.firstPrice.host(on: self[name], options: usualOptions) }
        try await waitUntilReady()
        return try #require(handle as? FirstPrice.Meter.Sharded)
    }

    /// Waits until all nodes have their replicas.
    func waitUntilReady() async throws {
        for name in names {
            while try await self[name].report().notReady != nil { try await Task.sleep(for: .milliseconds(10)) }
        }
    }
}
