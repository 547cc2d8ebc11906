import Distributed
import LockstepTesting
import Testing

@_spi(Services) @testable import LockstepShards

/// A number that travels between shards, unless it is one of two special numbers.
struct Cargo: Codable, Sendable {
    struct Stuck: Error {}

    static let unencodable = -1
    static let undecodable = -2

    let number: Int

    init(_ number: Int) { self.number = number }

    init(from decoder: any Decoder) throws {
        number = try Int(from: decoder)
        if number == Self.undecodable { throw Stuck() }
    }

    func encode(to encoder: any Encoder) throws {
        if number == Self.unencodable { throw Stuck() }
        try number.encode(to: encoder)
    }
}

@Replicated
distributed actor Harbor {
    private var cargo = KeyedMap<String, Cargo>()

    @Keyed(by: "keys")
    distributed func set(_ keys: [String], to numbers: [Int]) {
        for (key, number) in zip(keys, numbers) { cargo[key] = Cargo(number) }
    }

    @Keyed(by: "key") @Query
    distributed func number(of key: String) -> Int? { cargo[key]?.number }
}

// The keys "b", "c", "d" and "a" are in the first, second, third and last quarter of the slots.
@Suite("Entries that cannot travel between shards", .timeLimit(.minutes(2)))
struct ImmovableEntryTests {
    @Test("The status and the report say why a new member gets no keys, until a later attempt has given it some")
    func refusedGrowth() async throws {
        var tuning = ShardTuning()
        tuning.growthDelay = .milliseconds(100)
        tuning.shrinkDelay = .milliseconds(400)
        func host(on node: Node) async throws -> Harbor.Sharded {
            try await node.host(
                "harbor", shards: .automatic, placement: .replicas(1), options: GroupOptions(), tuning: tuning,
                performing: { _, _ in }
            ) { Harbor(actorSystem: $0) }
        }
        try await withCluster(of: 1) { nodes in
            let harbor = try await host(on: nodes[0])
            try await harbor.set(["a"], to: [Cargo.undecodable])
            var configuration = nodes[0].configuration
            configuration.name = "further"
            let further = try await Node.join(configuration, logger: nodes[0].logger)
            _ = try await host(on: further)
            func notes() async throws -> String {
                try await harbor.shards.groups.withControl(within: .max) { try await $0.map.group.status().notes }
                    .joined()
            }
            func isReported() async -> Bool {
                await further.report().problems.contains { "\($0)".contains("cannot follow") }
            }
            while try await !notes().contains("The key \"a\" of \"cargo\"") {
                try await Task.sleep(for: .milliseconds(10))
            }
            while await !isReported() { try await Task.sleep(for: .milliseconds(10)) }
            #expect(try await harbor.shards.count == 1)

            try await harbor.set(["a"], to: [1])
            while try await harbor.shards.layout.count < 2 { try await Task.sleep(for: .milliseconds(10)) }
            #expect(try await notes() == "")
            try await harbor.shards.resize(to: 1)
            #expect(try await notes().contains("emptied the shards from number 1 on"))
            await further.leave()
        }
    }

    @Test(
        "A resize is refused before any slot moves, and names the key",
        arguments: [Cargo.unencodable, Cargo.undecodable])
    func refusal(number: Int) async throws {
        try await withCluster(of: 1) { nodes in
            let harbor = try await nodes[0].host("harbor", shards: 1) { Harbor(actorSystem: $0) }
            // The check takes several queries to reach the last slots.
            try await harbor.set((0..<3000).map { "key\($0)" }, to: Array(0..<3000))
            try await harbor.set(["a"], to: [number])
            let error = await #expect(throws: LockstepError.self) { try await harbor.shards.resize(to: 2) }
            #expect(error?.message.contains("has changed nothing. The key \"a\" of \"cargo\"") == true)
            #expect(try await harbor.shards.verifiedStatuses().map(\.slots) == [16_384])
            #expect(try await harbor.number(of: "a") == number)
        }
    }

    @Test(
        "An entry that becomes immovable after the check stays available, and a later resize moves it",
        arguments: [(1, 2), (2, 1)])
    func stop(from: Int, to: Int) async throws {
        try await withCluster(of: 1) { nodes in
            let harbor = try await nodes[0].host("harbor", shards: from) { Harbor(actorSystem: $0) }
            try await harbor.set(["d", "a"], to: [1, Cargo.unencodable])
            let error = await #expect(throws: LockstepError.self) {
                try await harbor.shards.groups.withControl(within: harbor.shards.timeout) { control in
                    try await control.moveSlots(toShards: to) { _ in }
                }
            }
            #expect(error?.message.contains("Calls still find every key. The key \"a\"") == true)
            #expect(try await harbor.shards.verifiedStatuses().map(\.entries) == [1, 1])
            #expect(try await harbor.number(of: "a") == Cargo.unencodable)
            try await harbor.set(["a"], to: [2])
            try await harbor.shards.resize(to: to)
            #expect(try await harbor.shards.verifiedStatuses()[to - 1].entries == 2)
            #expect(try await [harbor.number(of: "d"), harbor.number(of: "a")] == [1, 2])
        }
    }

    @Test("An update of several shards changes no key if a borrowed entry cannot travel back")
    func loan() async throws {
        try await withCluster(of: 1) { nodes in
            let harbor = try await nodes[0].host("harbor", shards: 4) { Harbor(actorSystem: $0) }
            let keys = ["b", "c", "d", "a"]
            try await harbor.set(keys, to: [1, 1, 1, 1])
            let error = await #expect(throws: LockstepError.self) {
                try await harbor.set(keys, to: [2, Cargo.unencodable, 2, 2])
            }
            #expect(error?.code == .encodingFailed)
            for key in keys { #expect(try await harbor.number(of: key) == 1) }
            #expect(try await harbor.shards.verifiedStatuses().map(\.entries) == [1, 1, 1, 1])
        }
    }
}
