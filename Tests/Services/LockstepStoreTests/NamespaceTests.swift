@_spi(Services) import Lockstep
import LockstepStore
import LockstepTesting
import Testing

private struct Profile: Codable, StoreValue, Equatable { let name: String }

/// Records the changes of a trigger.
@Replicated
distributed actor ChangeLog: KeyChangeReceiver {
    private var values: [String: [Int]] = [:]
    private var count = 0

    distributed func receive(_ change: KeyChange) throws {
        values[change.key, default: []].append(try change.value() ?? -1)
        count += 1
    }

    @Query distributed func all(after least: Int) -> [String: [Int]]? { count >= least ? values : nil }
}

extension Watch.Iterator {
    fileprivate mutating func nextText() async throws -> String {
        guard case .change(let change) = try await next() else { return "missed" }
        return "\(change.key) \(change.kind) \(try change.value() ?? "-")"
    }
}

@Suite("The typed interface of the store", .timeLimit(.minutes(2)))
struct NamespaceTests {
    @Test("A conditional update takes place only at the version that it names", arguments: [1, 3])
    func conditions(shards: Int) async throws {
        try await withStore(shards: shards) { store in
            let one = store.namespaces[0]
            let other = store.namespaces[1]
            let first = try await one.put(Profile(name: "Ann"), for: "user:1", if: .absent)
            await #expect(throws: StoreError.conflict(present: first)) {
                try await other.put("x", for: "user:1", if: .absent)
            }
            let second = try await other.put(Profile(name: "Anna"), for: "user:1", if: .version(first))
            await #expect(throws: StoreError.conflict(present: second)) {
                try await one.remove("user:1", if: .version(first))
            }
            let read = try #require(try await one.get("user:1", as: Profile.self))
            #expect(first < second && read.version == second && read.value.name == "Anna" && read.deadline == nil)
            await #expect(throws: StoreError.undecodable(key: "user:1", type: "Int")) {
                try await one.get("user:1", as: Int.self)
            }
            #expect(try await one.remove("user:1", if: .version(second)))
            await #expect(throws: StoreError.conflict(present: nil)) {
                try await one.put(1, for: "user:1", if: .version(second))
            }
            await #expect(throws: StoreError.noSuchDatabase(16)) { try await one.database(16).put(1, for: "a") }
        }
    }

    @Test("Swift programs, their clients and Redis clients see the same keys")
    func sameKeys() async throws {
        try await withStore(shards: 2) { store in
            var configuration = ClientConfiguration(cluster: store.nodes[0].configuration.cluster)
            configuration.key = store.nodes[0].configuration.key
            let client = try await Client.connect(configuration)
            let namespace = try await client.namespace()
            let redis = store.clients[1]
            var watch = try await namespace.watch(prefix: "n").makeAsyncIterator()
            try await namespace.put(41, for: "n")
            try await namespace.database(2).put(Profile(name: "Ann"), for: "n", timeToLive: .seconds(100))
            #expect(try await redis("INCR n") == "42")
            #expect(try await namespace.get("n")?.value == 42)
            #expect(try await [watch.nextText(), watch.nextText()] == ["n stored 41", "n stored 42"])
            #expect(try await redis("RPUSH list a", "SELECT 2", "GET n") == #"{"name":"Ann"}"#)
            #expect(try await Int(redis("TTL n")) ?? 0 > 0)
            await #expect(throws: StoreError.wrongKind(key: "list", .list)) {
                try await namespace.get("list", as: String.self)
            }
            await client.close()
        }
    }

    @Test("A read as of a version or a time sees the value of that moment, also after the key has moved")
    func history() async throws {
        try await withStore { store in
            let namespace = store.namespaces[0]
            let forgotten = try await namespace.put(0, for: "a")
            let kept = try await namespace.put(1, for: "a")
            await #expect(throws: StoreError.self) { try await namespace.get("a", as: Int.self, asOf: forgotten) }
            try await namespace.setRetention(.seconds(3600))
            let before = try await namespace.put(0, for: "other")
            let second = try await namespace.put(2, for: "a")
            try await namespace.remove("a")
            let between = try await namespace.put(1, for: "other")
            let third = try await namespace.put(3, for: "a")
            try await namespace.resize(toShards: 4)
            for (version, value) in [
                (before, 1), (second, 2), (Version(second.time + .nanoseconds(1)), 2), (between, nil), (third, 3),
            ] {
                #expect(try await store.namespaces[2].get("a", asOf: version)?.value == value)
            }
            await #expect(throws: StoreError.self) { try await namespace.get("a", as: Int.self, asOf: kept) }
            let future = Version(third.time + .seconds(3600))
            await #expect(throws: StoreError.versionInFuture(future)) {
                try await namespace.get("a", as: Int.self, asOf: future)
            }
        }
    }

    @Test("A list by prefix has each key once and in order, from all shards")
    func lists() async throws {
        try await withStore(shards: 3) { store in
            let names = (0..<7000).map { "\($0 % 2 == 0 ? "even" : "odd"):\($0)" }
            _ = try await store.clients[0].replies(to: [
                ["MSET"] + names.flatMap { [$0, "7"] }, ["SADD", "even:set", "a"],
            ])
            let even = names.filter { $0.hasPrefix("even") }.sorted()
            #expect(try await store.namespaces[1].keys(withPrefix: "even:") == even + ["even:set"])
            let values = try await store.namespaces[1].values(withPrefix: "even:", as: Int.self)
            #expect(values.map(\.key) == even && values.allSatisfy { $0.value == 7 })
        }
    }

    @Test("A watch reports writes, removals, a flush, and an expiry that no client has looked at")
    func watches() async throws {
        try await withStore(nodes: 3, shards: 2, placement: .replicas(1)) { store in
            var watch = try await store.namespaces[2].watch(prefix: "job:").makeAsyncIterator()
            try await store.clients[0](
                "SET other 1", "SET job:1 a", "DEL job:1", "SADD job:1 b", "FLUSHALL", "SET job:1 c PX 50")
            for expected in ["stored a", "removed -", "stored -", "removed -", "stored c", "expired -"] {
                #expect(try await watch.nextText() == "job:1 \(expected)")
            }
        }
    }

    @Test("A watch that is not read says that it has missed changes")
    func slowWatch() async throws {
        try await withStore(nodes: 1) { store in
            var slow = try await store.namespaces[0].watch().makeAsyncIterator()
            var quick = try await store.namespaces[0].watch().makeAsyncIterator()
            for _ in 0..<20 {
                try await store.namespaces[0].put([UInt8](repeating: 1, count: 1 << 20), for: "large")
                _ = try await quick.next()
            }
            #expect(try await slow.nextText() == "missed")
        }
    }

    @Test("A trigger runs once for each change of a key and in order, while keys move and commands span shards")
    func triggers() async throws {
        try await withStore(shards: 2) { store in
            let logs = try await hostEverywhere("log", on: store.nodes) { ChangeLog(actorSystem: $0) }
            try await store.namespaces[0].addTrigger("log", prefix: "k", calling: logs[0])
            let resize = Task { [namespace = store.namespaces[1]] in try await namespace.resize(toShards: 5) }
            let keys = (0..<6).map { "k\($0)" }
            for value in stride(from: 0, to: 100, by: 2) {
                let single = keys.map { ["SET", $0, "\(value + 1)"] }
                _ = try await store.clients[value % 3].replies(
                    to: [["MSET"] + keys.flatMap { [$0, "\(value)"] }] + single)
            }
            try await resize.value
            try await store.namespaces[2].removeTrigger("log")
            try await store.clients[0]("SET k0 -5")
            let seen = try await logs[0].group.wait(timeout: .seconds(60)) { $0.all(after: 600) }
            #expect(seen == Dictionary(uniqueKeysWithValues: keys.map { ($0, Array(0..<100)) }))
        }
    }

    @Test("A callback must name an update that takes its argument")
    func wrongCallbacks() {
        #expect(throws: LockstepError.self) { try Callback<Int>(ChangeLog.self, in: "log", method: "receive(_:)") }
        #expect(throws: LockstepError.self) { try Callback<Int>(ChangeLog.self, in: "log", method: "all(after:)") }
    }
}
