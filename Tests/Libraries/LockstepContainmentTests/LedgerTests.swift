import LockstepShards
import LockstepTesting
import Testing

/// A customer that remembers every debt that it was told.
private struct Customer: Sendable {
    let name: String
    /// The debts that the meter may have. There are several after a call with an unknown outcome.
    private(set) var debts: Set<Int> = [0]
    private(set) var acknowledged = 0

    mutating func use(_ meters: FirstPrice.Meter.Sharded, units: Int) async throws {
        let next = Set(debts.flatMap { [$0 + 2 * units, $0 + 3 * units] })
        do {
            let debt = try await meters[name].use(units)
            try #require(next.contains(debt), "\(name) has used \(units) units at \(debts), and owes \(debt)")
            debts = [debt]
            acknowledged += 1
        } catch is LockstepError {
            debts.formUnion(next)
        }
    }

    mutating func check(_ meters: FirstPrice.Meter.Sharded) async throws {
        let debt = try await meters[name].debt()
        try #require(debts.contains(debt), "\(name) was told \(debts), and now owes \(debt)")
        debts = [debt]
    }
}

/// Takes the steps of an operator who tries any release at any time, and goes back if a release is refused.
private final class Operator {
    private let cluster: TestCluster
    private var releases: [String: MeterRelease] = [:]
    private var handles: [String: any ShardedHandle] = [:]
    private var random: SeededRandom

    init(of cluster: TestCluster, seed: UInt64) async throws {
        self.cluster = cluster
        random = SeededRandom(seed: seed)
        try await host(Dictionary(uniqueKeysWithValues: cluster.names.map { ($0, .firstPrice) }))
    }

    func takeStep(_ step: Int) async throws {
        // The next level comes late, because no earlier release starts after it. Two prices and two levels at once can leave
        // the state with one member whose snapshots the others cannot read.
        let hasNextLevel = releases.values.contains(.counting) || step > 8 && !releases.values.contains(.secondPrice)
        let changed: MeterRelease = hasNextLevel ? .counting : .secondPrice
        let choices = [.firstPrice, changed, changed, .rekeyed]
        let release = try #require(choices.randomElement(using: &random))
        let name = try #require(cluster.names.randomElement(using: &random))
        switch Int.random(in: 0..<8, using: &random) {
        case 0:
            for name in cluster.names { try await cluster[name].leave() }
            try await restart(cluster.names, in: release)
        case 1: try await restart(cluster.names, in: release)
        case 2: try await restart([name], in: release)
        case 3: try await resize(to: .random(in: 1...3, using: &random), on: name)
        default:
            try await cluster[name].leave()
            try await restart([name], in: release)
        }
    }

    private func resize(to count: Int, on name: String) async throws {
        func resize(_ handle: some ShardedHandle) async throws { try await handle.shards.resize(to: count) }
        let handle: any ShardedHandle = try #require(handles[name])
        try await resize(handle)
    }

    private func restart(_ names: [String], in release: MeterRelease) async throws {
        do {
            try await start(Dictionary(uniqueKeysWithValues: names.map { ($0, release) }))
        } catch let error as LockstepError where [.schemaMismatch, .incompatible, .excluded].contains(error.code) {
            try await start(releases.filter { names.contains($0.key) })
        }
    }

    private func start(_ next: [String: MeterRelease]) async throws {
        try await cluster.crash(Array(next.keys))
        try await cluster.start(Array(next.keys))
        try await host(next)
    }

    private func host(_ next: [String: MeterRelease]) async throws {
        let results = await withTaskGroup(of: (String, Result<any ShardedHandle, any Error>).self) { tasks in
            for (name, release) in next {
                tasks.addTask { [cluster] in
                    do {
                        return (
                            name, .success(try await release.host(on: cluster[name], options: cluster.usualOptions))
                        )
                    } catch {
                        return (name, .failure(error))
                    }
                }
            }
            return await tasks.reduce(into: [:]) { $0[$1.0] = $1.1 }
        }
        handles.merge(try results.mapValues { try $0.get() }) { $1 }
        releases.merge(next) { $1 }
    }
}

@Suite("A ledger of all acknowledged calls", .timeLimit(.minutes(3)))
struct LedgerTests {
    // One seed keeps two processors busy, so seeds that ran side by side would use up each other's time limit.
    @Test(
        "No release, rollback, crash or resize changes a debt that a customer was told", .serialized,
        arguments: 1...3 as ClosedRange<UInt64>)
    func debts(seed: UInt64) async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            let admin = try await Operator(of: cluster, seed: seed)
            let client = try await cluster["a"].connectClient()
            let meters = try await client.shards(FirstPrice.Meter.self, "meters")
            var customers = (0..<6).map { Customer(name: "customer-\($0)") }
            for step in 0..<14 {
                let before = customers
                async let served = Self.serve(before, by: meters.within(.seconds(2)))
                try await admin.takeStep(step)
                customers = try await served
                try await cluster.waitUntilReady()
                for index in customers.indices {
                    try await customers[index].check(meters)
                    try await customers[index].use(meters, units: 1)
                }
                try await cluster.waitUntilReady()
            }
            #expect(customers.allSatisfy { $0.acknowledged >= 14 })
            await client.close()
        }
    }

    private static func serve(_ customers: [Customer], by meters: FirstPrice.Meter.Sharded) async throws -> [Customer] {
        try await withThrowingTaskGroup { tasks in
            for customer in customers {
                tasks.addTask {
                    var customer = customer
                    for units in [1, 10, 100] {
                        try await customer.use(meters, units: units)
                        try await Task.sleep(for: .milliseconds(30))
                    }
                    return customer
                }
            }
            return try await tasks.reduce(into: []) { $0.append($1) }
        }
    }
}
