import Foundation
import LockstepTesting
import Synchronization
import Testing

@_spi(Services) @testable import LockstepShards

/// Waits until a condition holds. The time limit of the suite ends a wait that would last for ever.
func waitUntil(_ condition: () async throws -> Bool) async throws {
    while try await !condition() { try await Task.sleep(for: .milliseconds(2)) }
}

/// With two or four shards, the keys "a" and "b" are in different shards.
@Suite("One actor for each key", .timeLimit(.minutes(2)))
struct KeyedActorTests {
    private let keys = (0..<40).map { "basket-\($0)" }

    private func host(on cluster: TestCluster, shards: Int = 2, options: GroupOptions = GroupOptions()) async throws
        -> Basket.Sharded
    {
        try await cluster["a"].hostChecked("baskets", shards: shards, placement: .everyone, options: options) {
            Basket(actorSystem: $0)
        }
    }

    private func hostTill(on cluster: TestCluster) async throws -> Till.Handle {
        try await cluster["a"].host("till") { Till(actorSystem: $0) }
    }

    @Test("Each key has a state of its own, which exists from its first change until its deletion")
    func lifetime() async throws {
        try await withTestCluster(of: 1) { cluster in
            let baskets = try await host(on: cluster)
            for (count, key) in keys.enumerated() { try await baskets[key].add(count) }
            #expect(try await baskets[keys[7]].pipeline.add().value == 8)
            #expect(
                try await Basket.resolve(id: baskets[keys[9]].actorID, using: cluster["a"].actorSystem).add(2) == 11)
            #expect(try await baskets["unused"].size == 0)
            try await baskets[keys[1]].expire()
            #expect(try await baskets.count == 38)
            #expect(try await baskets.keys.reduce(into: []) { $0.append($1) }.sorted() == keys[2...].sorted())
        }
    }

    @Test("An update that throws leaves no change, timer, call or published change, and cancels nothing")
    func rollback() async throws {
        try await withTestCluster(of: 1) { cluster in
            let basket = try await host(on: cluster)["a"]
            let till = try await hostTill(on: cluster)
            try await basket.add(3)
            try await basket.keep(for: 600)
            var changes = try await basket.changes.makeAsyncIterator()
            await #expect(throws: Declined(amount: 0)) { try await basket.doEverythingAndThrow() }
            try await cluster.advanceClock(by: .seconds(1))
            #expect(try await basket.add() == 4)
            #expect(try await changes.next()?.value == 4)
            #expect(try await basket.keepForEver())
            try await basket.pay(2)
            try await waitUntil { try await !basket.results().isEmpty }
            #expect(try await till.charges() == ["a": [2]])
        }
    }

    @Test("Two actors change together or not at all", arguments: [1, 2])
    func atomicity(shards: Int) async throws {
        try await withTestCluster(of: 1) { cluster in
            let baskets = try await host(on: cluster, shards: shards)
            try await baskets["a"].add(5)
            await #expect(throws: Declined(amount: -6)) { try await baskets["a"].give(6, to: "b") }
            #expect(try await baskets.count == 1)
            try await baskets["a"].give(2, to: "b")
            try await baskets["a"].give(1, to: "a")
            let error = await #expect(throws: LockstepError.self) { try await baskets["a"].steal(from: "b") }
            #expect(error?.code == .keyNotNamed)
            #expect(try await baskets["a"].size == 3)
            #expect(try await baskets["a"].sum(with: ["b", "c"]) == 5)
        }
    }

    @Test(
        "A named timer follows its actor through a resize and a restart, and replaces the earlier timer",
        arguments: [false, true])
    func timers(takesSnapshots: Bool) async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let options = GroupOptions(durability: .everyMember)
            var baskets = try await host(on: cluster, options: options)
            for key in keys {
                try await baskets[key].annotate(nil)
                try await baskets[key].keep(for: 600)
            }
            try await baskets.shards.resize(to: 4)
            for key in keys[..<30] { try await baskets[key].keep(for: 3600) }
            for shard in 0..<4 where takesSnapshots { _ = try await baskets.shards.shard(shard).group.takeSnapshot() }
            try await cluster.restart()
            baskets = try await host(on: cluster, options: options)
            try await cluster.advanceClock(by: .seconds(700))
            #expect(try await baskets.count == 30)
            #expect(try await baskets[keys[0]].text() == nil)
            try await cluster.advanceClock(by: .seconds(3600))
            #expect(try await baskets.count == 0)
        }
    }

    @Test("A timer with keys in two shards runs once, and a deletion cancels it")
    func timerOfTwoKeys() async throws {
        try await withTestCluster(of: 1) { cluster in
            let baskets = try await host(on: cluster)
            _ = try await hostTill(on: cluster)
            for (giver, taker) in [("a", "b"), ("b", "a")] { try await baskets[giver].give(2, to: taker, in: 600) }
            try await baskets["a"].expire()
            for key in ["a", "b"] { try await baskets[key].add(10) }
            try await cluster.advanceClock(by: .seconds(700))
            #expect(try await baskets["a"].size == 12)
            #expect(try await baskets["b"].size == 8)
        }
    }

    @Test("A thousand timers of actors need one timer of their shard")
    func manyTimers() async throws {
        try await withTestCluster(of: 1) { cluster in
            let baskets = try await host(on: cluster, shards: 1)
            for number in 0..<1000 {
                _ = try await baskets["\(number)"].pipeline.add()
                try await baskets["\(number)"].keep(for: 600)
            }
            #expect(try await baskets.shards.shard(0).group.status().timers == 1)
            try await cluster.advanceClock(by: .seconds(700))
            #expect(try await baskets.count == 0)
        }
    }

    @Test("An actor's calls keep their order through loans and a resize, and their outcomes return to it")
    func calls() async throws {
        try await withTestCluster(of: 1) { cluster in
            let baskets = try await host(on: cluster)
            for key in keys {
                try await baskets[key].pay(try await baskets[key].add(5))
                try await baskets[key].give(1, to: "a")
                try await baskets[key].pay(101)
            }
            try await baskets.shards.resize(to: 3)
            for key in keys { try await baskets[key].pay(3) }
            let till = try await hostTill(on: cluster)
            for key in keys {
                try await waitUntil { try await baskets[key].results().count == 4 }
                #expect(try await baskets[key].results().sorted() == [-101, 3, 4, 5])
                #expect(try await till.charges()[key] == [5, 4, 3])
            }
        }
    }

    @Test("The calls of one actor for another run in their order while the shards shrink")
    func callsBetweenActors() async throws {
        try await withTestCluster(of: 1) { cluster in
            let baskets = try await host(on: cluster, shards: 4)
            let texts = (0..<100).map { " \($0)" }
            async let resized: Void = baskets.shards.resize(to: 1)
            for text in texts { try await baskets["b"].send(text, to: "a") }
            try await resized
            try await waitUntil { try await baskets["a"].text()?.count == 3 + texts.joined().count }
            #expect(try await baskets["a"].text() == "new" + texts.joined())
        }
    }

    @Test("A watcher sees each change through loans, a resize and a deletion, and can resume after any change")
    func watching() async throws {
        try await withTestCluster(of: 1) { cluster in
            let baskets = try await host(on: cluster, shards: 4)
            let basket = baskets["c"]
            let start = try await KeyFollower(of: "c", in: baskets.shards).keptChanges(after: nil).cursor
            let changes = try await basket.changes
            async let seen = changes.prefix(5).reduce(into: []) { $0.append($1.value) }
            try await basket.add(5)
            for other in ["a", "b"] { try await basket.give(1, to: other) }
            try await baskets.shards.resize(to: 1)
            try await basket.add(4)
            try await basket.expire()
            try await basket.add()
            #expect(try await seen == [5, 4, 3, 7, 1])
            var cursor = ChangeCursor(ofKey: start)
            for size in [5, 4, 3, 7, 1] {
                var reader = try await basket.changes(after: cursor).makeAsyncIterator()
                guard case .change(size, let next)? = try await reader.next() else { throw Declined(amount: size) }
                cursor = next
            }
        }
    }

    @Test("Only a watcher whose own changes are no longer kept is told that it has lagged")
    func lagging() async throws {
        try await withTestCluster(of: 1) { cluster in
            let baskets = try await host(on: cluster, shards: 1)
            try await baskets["quiet"].add()
            var quiet = try await baskets["quiet"].changes.makeAsyncIterator()
            var busy = try await baskets["busy"].changes.makeAsyncIterator()
            var deleted = try await baskets["deleted"].changes.makeAsyncIterator()
            try await baskets["deleted"].add()
            try await baskets["deleted"].expire()
            for _ in 0..<16_384 { _ = try await baskets["busy"].pipeline.add() }
            for key in ["busy", "quiet"] + keys { try await baskets[key].add() }
            #expect(try await quiet.next()?.value == 2)
            #expect(try await deleted.next()?.value == nil)
            #expect(try await busy.next()?.value == nil)
            try await baskets["busy"].add()
            #expect(try await busy.next()?.value == 16_386)
        }
    }

    @Test("A release is refused if it changes an initial value, or migrates a variable at a past level")
    func refusedReleases() {
        #expect(
            Generous.Wallet.schema.difference(fromDisk: Euros.Wallet.schema)?.contains("another initial value") == true)
        #expect(
            Backdated.Wallet.schema.difference(fromDisk: Cents.Wallet.schema)?.contains("a variable is \"currency\"")
                == true)
    }

    @Test("A timer that meets a full outbox waits until there is room")
    func fullOutbox() async throws {
        try await withTestCluster(of: 1) { cluster in
            let (opened, opener) = AsyncStream<Void>.makeStream()
            let opening = Task { for await _ in opened {} }
            defer { opener.finish() }
            let letters = try await cluster["a"].host(
                "letters", shards: 1, performing: { _, _ in await opening.value }, { Newsletter(actorSystem: $0) })
            for _ in 0...1 { try await letters[0].plan() }
            try await cluster.advanceClock(by: .seconds(61))
            #expect(try await letters[0].sent() == 1)
            opener.finish()
            try await waitUntil { try await letters[0].sent() == 2 }
        }
    }

    @Test("The timers of a shard wait for room too, and lose no effect")
    func fullOutboxOfAShard() async throws {
        try await withTestCluster(of: 1) { cluster in
            let (opened, opener) = AsyncStream<Void>.makeStream()
            let opening = Task { for await _ in opened {} }
            defer { opener.finish() }
            let performed = Mutex<Set<Int>>([])
            let perform: @Sendable (Int, EffectID) async throws -> Void = { reader, _ in
                await opening.value
                performed.withLock { _ = $0.insert(reader) }
            }
            let gazette = try await cluster["a"].host("gazette", shards: 1, performing: perform) {
                Gazette(actorSystem: $0)
            }
            let shard = try await gazette.shards.shard(0)
            for issue in 0..<10 { try await shard.plan(issue) }
            try await waitUntil { try await shard.group.status().outbox >= 6 * Gazette.readersPerIssue }
            #expect(try await shard.group.status().timers == 4)
            opener.finish()
            try await waitUntil { performed.withLock(\.count) == 10 * Gazette.readersPerIssue }
        }
    }

    @Test("A release migrates and adds variables, and is refused if it would lose one", arguments: [false, true])
    func migration(takesSnapshots: Bool) async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let options = GroupOptions(durability: .everyMember)
            let ids = (0..<20).map { _ in UUID() }
            let old = try await cluster["a"].host("wallets", shards: 2, options: options) {
                Euros.Wallet(actorSystem: $0)
            }
            for id in ids { try await old[id].deposit(10) }
            for id in ids { try await old[id].pay(1, to: ids[0]) }
            for shard in 0..<2 where takesSnapshots { _ = try await old.shards.shard(shard).group.takeSnapshot() }
            try await cluster.restart()
            let error = await #expect(throws: LockstepError.self) {
                try await cluster["a"].host("wallets", shards: 2, options: options) { Misnamed.Wallet(actorSystem: $0) }
            }
            #expect(error?.code == .schemaMismatch)
            try await cluster.restart()
            let new = try await cluster["a"].host("wallets", shards: 2, options: options) {
                Cents.Wallet(actorSystem: $0)
            }
            #expect(try await new[ids[0]].statement == "2900 EUR")
            for id in ids[1...] { #expect(try await new[id].balance == 9) }
        }
    }
}

extension Changes.Element {
    /// The change; nil for `lagged`.
    var value: Change? { if case .change(let change, _) = self { change } else { nil } }
}
