import Foundation
@_spi(Services) import LockstepShards

@Replicated
distributed actor KeyedTallies {
    private var sums = KeyedMap<Int, Int>()

    @Keyed(by: "key")
    distributed func add(_ value: Int, to key: Int) -> Int {
        sums[key, default: 0] &+= value
        return sums[key, default: 0]
    }
}

@Replicated(key: Int.self)
distributed actor TallyByKey {
    private var sum = 0

    distributed func add(_ value: Int) -> Int {
        sum &+= value
        return sum
    }
}

struct CartLine: Codable, Sendable {
    let item: String
    let price: Decimal
}

@Replicated(key: Int.self)
distributed actor CartByKey {
    private var lines: [CartLine] = []

    distributed func fill(_ count: Int) { lines = (0..<count).map { CartLine(item: "item-\($0)", price: 4) } }

    distributed func replaceLast(with line: CartLine) -> Int {
        lines[lines.count - 1] = line
        return lines.count
    }
}

/// The cases of calls by key, which a task of one member makes and three replicas run.
enum KeyedMeasures {
    private static let keys = 0..<2000
    private static let rounds = 10
    private static let threshold = 6.0
    private static let pipelinedThreshold = 0.5
    private static let cartThreshold = 200.0

    static func all(on nodes: [Node]) async throws -> [MeasureResult] {
        var maps: [KeyedTallies.Sharded] = []
        var actors: [TallyByKey.Sharded] = []
        var carts: [CartByKey.Sharded] = []
        for node in nodes {
            maps.append(try await node.host("map", shards: 4) { KeyedTallies(actorSystem: $0) })
            actors.append(try await node.host("actors", shards: 4) { TallyByKey(actorSystem: $0) })
            carts.append(try await node.host("carts") { CartByKey(actorSystem: $0) })
        }
        return [
            try await awaited("a keyed update") { try await maps[0].add(1, to: $0) },
            try await pipelined("a keyed update") { try await maps[0].pipeline.add(1, to: $0) },
            try await awaited("an update of an actor by key") { try await actors[0][$0].add(1) },
            try await pipelined("an update of an actor by key") { try await actors[0][$0].pipeline.add(1) },
            try await line(ofCartWith: 1, in: carts[0]),
            try await line(ofCartWith: 500, in: carts[0]),
        ]
    }

    private static func line(ofCartWith lines: Int, in carts: CartByKey.Sharded) async throws -> MeasureResult {
        try await carts[lines].fill(lines)
        return try await measure("a line of a cart of \(lines)", threshold: cartThreshold) {
            for number in keys { _ = try await carts[lines].replaceLast(with: CartLine(item: "\(number)", price: 5)) }
        }
    }

    private static func awaited(_ name: String, _ call: (_ key: Int) async throws -> Int) async throws -> MeasureResult
    {
        try await measure("\(name), awaited") { for key in keys { _ = try await call(key) } }
    }

    private static func pipelined(_ name: String, _ begin: (_ key: Int) async throws -> Call<Int>) async throws
        -> MeasureResult
    {
        try await measure("\(name), pipelined", threshold: pipelinedThreshold) {
            var calls: [Call<Int>] = []
            for key in keys { calls.append(try await begin(key)) }
            for call in calls { _ = try await call.value }
        }
    }

    /// Counts after a first round, which adds the keys.
    private static func measure(_ name: String, threshold: Double = threshold, _ callEachKey: () async throws -> Void)
        async throws -> MeasureResult
    {
        try await callEachKey()
        let before = AllocationCount.now
        for _ in 0..<rounds { try await callEachKey() }
        let count = AllocationCount.now - before
        return MeasureResult(name: name, perMessage: Double(count) / Double(rounds * keys.count), threshold: threshold)
    }
}
