@_spi(Services) import LockstepShards
import LockstepStorage
import LockstepTesting
import Testing

@Replicated(key: String.self)
distributed actor Basket {
    private var items: [String] = []

    distributed func add(_ item: String) { items.append(item) }
    @Query distributed func all() -> [String] { items }
}

@Replicated(key: String.self)
private distributed actor RankedBasket {
    @Indexed private var count = 0

    distributed func add() { count += 1 }
}

func hostBaskets(on node: Node) async throws -> Basket.Sharded {
    var options = GroupOptions(durability: .everyMember)
    options.keyedStorage = .disk
    return try await node.host("baskets", shards: 2, options: options) { Basket(actorSystem: $0) }
}

enum InEuros {
    @Replicated
    distributed actor Bank {
        private var euros = KeyedMap<Int, Int>()

        @Keyed(by: "keys") distributed func set(_ keys: [Int], to value: Int?) {
            for key in keys { euros[key] = value }
        }

        /// Returns the entries as an iterator, the indices and a search by position find them.
        @Query distributed func contents() throws -> [[Int]] {
            [
                euros.flatMap { [$0.key, $0.value] }, euros.indices.reversed().map { euros[$0].key },
                try euros.keys.map { try euros.index(from: $0.keyPosition).rank },
            ]
        }
    }
}

enum InCents {
    @Replicated(level: 2)
    distributed actor Bank {
        @Migrated(from: "euros", at: 2, up: { (euros: Int) in euros * 100 }, down: { $0 / 100 })
        private var cents = KeyedMap<Int, Int>()

        @Keyed(by: "keys") distributed func set(_ keys: [Int], to value: Int?) {
            for key in keys { cents[key] = value.map { $0 * 100 } }
        }
        @Query distributed func total() -> Int { cents.values.reduce(0, +) }
    }
}

struct Login: ShardKey {
    let name: String

    var keyBytes: [UInt8] { Array(name.lowercased().utf8) }

    static func == (one: Login, other: Login) -> Bool { one.keyBytes == other.keyBytes }
    func hash(into hasher: inout Hasher) { hasher.combine(keyBytes) }
}

@Replicated(key: Login.self)
distributed actor Visitor {
    private var visits = 0

    distributed func visit() -> Int {
        visits += 1
        return visits
    }
}

@Suite("Shards on disk", .timeLimit(.minutes(2)))
struct ShardsOnDiskTests {
    private var onDisk: GroupOptions {
        var options = GroupOptions(durability: .everyMember)
        options.keyedStorage = .disk
        return options
    }

    @Test("An actor with an index is refused on disk, because the index would need the memory")
    func indexOnDisk() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let error = await #expect(throws: LockstepError.self) {
                _ = try await cluster["a"].host("baskets", options: onDisk) { RankedBasket(actorSystem: $0) }
            }
            #expect(error?.code == .unsupported)
        }
    }

    @Test("A keyed map on disk shows the same entries and ranks as a map in memory, through resizes and restarts")
    func sameAsMemory() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let disk = try await cluster.host("disk", shards: 2, options: onDisk) { InEuros.Bank(actorSystem: $0) }
            let memory = try await cluster.host("memory", shards: 2) { InEuros.Bank(actorSystem: $0) }
            var random = SeededRandom(seed: 1)
            for count in [3, 1, 2] {
                for value in [count, nil, 7] {
                    let keys = (0..<200).map { _ in Int.random(in: 0..<600, using: &random) }
                    for bank in [disk, memory] { try await bank["a"].set(keys, to: value) }
                    if value == count { try await disk["a"].shards.shard(0).group.takeSnapshot() }
                }
                for bank in [disk, memory] { try await cluster.resize(bank, to: count) }
                try await cluster.restart()
                #expect(try await Set(disk["a"].all.contents()) == Set(memory["a"].all.contents()))
            }
        }
    }

    @Test("Equal keys with different encodings are one key")
    func equalKeys() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let visitors = try await cluster.host("visitors", shards: 1, options: onDisk) { Visitor(actorSystem: $0) }[
                "a"]
            for (count, name) in zip(1..., ["Ann", "ann", "ANN"]) {
                #expect(try await visitors[Login(name: name)].visit() == count)
            }
        }
    }

    @Test("A migration converts the rows")
    func migration() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let former = try await cluster.host("bank", shards: 1, options: onDisk) { InEuros.Bank(actorSystem: $0) }
            try await former["a"].set(Array(0..<1000), to: 2)
            try await former["a"].shards.shard(0).group.takeSnapshot()
            let bank = try await cluster.upgrade(former) { InCents.Bank(actorSystem: $0) }
            try await bank["a"].shards.shard(0).group.takeSnapshot()
            try await cluster.restart()
            #expect(try await bank["a"].all.total() == [200_000])
        }
    }

    @Test("Actors by key are found, counted and listed on disk")
    func actorsByKey() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let baskets = try await hostBaskets(on: cluster["a"])
            let names = (0..<50).map { "\($0)" }
            for name in names { try await baskets[name].add("tea") }
            for index in 0..<2 { try await baskets.shards.shard(index).group.takeSnapshot() }
            try await baskets["7"].add("milk")
            #expect(try await baskets["7"].all() == ["tea", "milk"])
            #expect(try await baskets.count == 50)
            #expect(try await baskets.keys.reduce([]) { $0 + [$1] }.sorted() == names.sorted())
        }
    }

    @Test("The option is refused without shards, and without durability")
    func refusals() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            var options = onDisk
            let unsharded = await #expect(throws: LockstepError.self) {
                try await cluster["a"].host("one", options: options) { InEuros.Bank(actorSystem: $0) }
            }
            options.durability = .inMemory
            let volatile = await #expect(throws: LockstepError.self) {
                try await cluster["a"].host("two", shards: 2, options: options) { InEuros.Bank(actorSystem: $0) }
            }
            #expect([unsharded?.code, volatile?.code] == [.invalidConfiguration, .invalidConfiguration])
        }
    }
}
