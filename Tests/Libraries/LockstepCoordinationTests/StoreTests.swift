import LockstepTesting
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepCoordination

@Suite("Shared values", .timeLimit(.minutes(2)))
struct StoreTests {
    @Test("A shared map can be emptied at the memory limit")
    func removesAtTheMemoryLimit() async throws {
        try await withCoordinations(of: 1) { coordinations, nodes in
            let map = coordinations[0].map("prices", of: Int.self)
            try await map.set(1, for: "tea")
            MemoryWatch(limitBytes: 1, nodes[0].lifecycle.incarnation.registry)?.note(usedBytes: 1)
            await #expect(throws: LockstepError.self) { try await map.set(2, for: "milk") }
            try await map.set(nil, for: "tea")
        }
    }

    @Test("A map with one key in two Unicode forms fails its listing with an error, until one form is removed")
    func twoUnicodeForms() async throws {
        try await withCoordinations(of: 1) { coordinations, _ in
            let map = coordinations[0].map("names", of: Int.self)
            for key in ["\u{E9}", "e\u{301}"] { _ = try await map.set(1, for: key) }
            #expect(await code { _ = try await map.all() } == .decodingFailed)
            _ = try await map.set(nil, for: "e\u{301}")
            #expect(try await map.all().count == 1)
        }
    }

    @Test("A shared counter returns each sum once and rejects an overflow")
    func areCountedTogether() async throws {
        try await withCoordinations(of: 3) { coordinations, _ in
            let seen = Shared<[Int]>([])
            try await withThrowingTaskGroup(of: Void.self) { group in
                for coordination in coordinations {
                    group.addTask {
                        for _ in 0..<20 {
                            let sum = try await coordination.counter("orders").add()
                            seen.withLock { $0.append(sum) }
                        }
                    }
                }
                try await group.waitForAll()
            }
            #expect(seen.withLock { $0.sorted() } == Array(1...60))
            #expect(try await coordinations[1].counter("orders").value == 60)
            #expect(await code { try await coordinations[0].counter("orders").add(.max) } == .invalid)
            #expect(try await coordinations[1].counter("orders").add(-60) == 0)
        }
    }

    @Test("A conditional write to a register succeeds only for the current version")
    func areComparedAndSet() async throws {
        try await withCoordinations(of: 2) { coordinations, _ in
            let registers = coordinations.map { $0.register("plan", of: String.self) }
            #expect(try await registers[0].get() == nil)
            let first = try #require(try await registers[0].set("a", replacing: 0))
            #expect(try await registers[1].set("b", replacing: 0) == nil)
            #expect(try await registers[1].get() == Versioned(value: "a", version: first))
            let second = try #require(try await registers[1].set("b", replacing: first))
            #expect(second > first)
            #expect(try await registers[0].set("c", replacing: first) == nil)
            #expect(try await registers[0].set(nil) > second)
            #expect(try await registers[1].get() == nil)
        }
    }

    @Test("A map watcher sees the current entries, then the changes under its prefix")
    func areWatchedByPrefix() async throws {
        try await withCoordinations(of: 2) { coordinations, _ in
            let maps = coordinations.map { $0.map("settings", of: Int.self) }
            try await maps[0].set(1, for: "a/1")
            try await maps[0].set(9, for: "b/1")
            var watch = maps[1].watch(prefix: "a/").makeAsyncIterator()
            guard case .all(let all)? = try await watch.next() else {
                Issue.record("a watcher must begin with what there is")
                return
            }
            #expect(all.mapValues(\.value) == ["a/1": 1])
            try await maps[0].set(2, for: "a/2")
            try await maps[0].set(8, for: "b/2")
            try await coordinations[0].map("others", of: Int.self).set(7, for: "a/3")
            let version = try await maps[0].set(nil, for: "a/1")
            guard case .set("a/2", let value)? = try await watch.next(), case .removed("a/1")? = try await watch.next()
            else {
                Issue.record("a watcher must see the changes under its prefix, and no others")
                return
            }
            #expect(value.value == 2 && value.version < version)
            #expect(try await maps[1].all().mapValues(\.value) == ["a/2": 2, "b/1": 9, "b/2": 8])
        }
    }

    @Test("All subscribers of a topic receive its messages in the same order")
    func areSaidToAllInOneOrder() async throws {
        try await withCoordinations(of: 3) { coordinations, _ in
            let readers = coordinations.map { $0.topic("alerts", of: String.self).messages }
            try await withThrowingTaskGroup(of: Void.self) { group in
                for (place, coordination) in coordinations.enumerated() {
                    group.addTask {
                        for number in 0..<10 {
                            try await coordination.topic("alerts", of: String.self).publish("\(place).\(number)")
                            try await coordination.topic("others", of: String.self).publish("no")
                        }
                    }
                }
                try await group.waitForAll()
            }
            var heard: Set<[String]> = []
            for messages in readers {
                var reader = messages.makeAsyncIterator()
                var all: [String] = []
                while all.count < 30, case .message(let message) = try await reader.next() { all.append(message) }
                heard.insert(all)
            }
            #expect(heard.count == 1)
            #expect(Set(heard.first ?? []).count == 30)
        }
    }
}

@Suite("Work queues", .timeLimit(.minutes(2)))
struct WorkQueueTests {
    @Test("Each queue item is processed by one consumer")
    func giveEachItemToOne() async throws {
        try await withCoordinations(of: 3) { coordinations, _ in
            let done = Shared<[Int]>([])
            try await withThrowingTaskGroup(of: Void.self) { group in
                for coordination in coordinations {
                    group.addTask {
                        for _ in 0..<10 {
                            try await coordination.queue("jobs", of: Int.self).withNext { job in
                                done.withLock { $0.append(job) }
                            }
                        }
                    }
                }
                for job in 0..<30 { try await coordinations[job % 3].queue("jobs", of: Int.self).add(job) }
                try await group.waitForAll()
            }
            #expect(done.withLock { $0.sorted() } == Array(0..<30))
            try await nothingIsLeft(coordinations)
        }
    }

    private struct Failure: Error {}

    @Test("An item that fails every attempt stays dead until it is retried")
    func failedItemStaysDeadUntilRetried() async throws {
        try await withCoordinations(of: 1) { coordinations, _ in
            let queue = coordinations[0].queue(
                "jobs", of: String.self, retries: RetryPolicy(attemptsMax: 2, pause: .milliseconds(1)))
            let id = try await queue.add("job")
            await #expect(throws: Failure.self) { try await queue.withNext { _ in throw Failure() } }
            await #expect(throws: Failure.self) { try await queue.withNext { _ in throw Failure() } }
            let dead = try await queue.items(.dead)
            #expect(dead.map(\.id) == [id] && dead.map(\.attempts) == [2] && dead.map(\.failure) == ["Failure()"])
            #expect(await code { try await queue.withNext(timeout: .milliseconds(5)) { _ in } } == .timedOut)
            try await queue.retry(id)
            #expect(try await queue.withNext { $0 } == "job")
            try await nothingIsLeft(coordinations)
        }
    }

    @Test("An item that waits for a retry does not block the queue")
    func goOnBehindAnItemThatFails() async throws {
        try await withCoordinations(of: 1) { coordinations, _ in
            let queue = coordinations[0].queue(
                "jobs", of: String.self, retries: RetryPolicy(attemptsMax: 9, pause: .seconds(3600)))
            let id = try await queue.add("bad")
            try await queue.add("good")
            await #expect(throws: Failure.self) { try await queue.withNext { _ in throw Failure() } }
            #expect(try await queue.withNext { $0 } == "good")
            #expect(try await queue.items(.paused).map(\.content) == ["bad"])
            #expect(try await queue.remove(id))
            #expect(try await !queue.remove(id))
            try await nothingIsLeft(coordinations)
        }
    }

    @Test("A delayed item is handed out only when it is due")
    func keepAnItemForLater() async throws {
        try await withCoordinations(of: 2) { coordinations, _ in
            let queues = coordinations.map { $0.queue("jobs", of: String.self) }
            try await queues[0].add("later", after: .seconds(3600))
            try await queues[0].add("soon", after: .milliseconds(20))
            #expect(try await queues[1].withNext { $0 } == "soon")
            #expect(try await queues[1].items(.paused).map(\.content) == ["later"])
        }
    }

    @Test("`perform` returns the worker's result or reports its failure")
    func performReturnsTheWorkersResult() async throws {
        try await withCoordinations(of: 2) { coordinations, _ in
            let queues = coordinations.map {
                $0.queue("jobs", of: Int.self, retries: RetryPolicy(attemptsMax: 1, pause: .zero))
            }
            async let result: String = queues[0].perform(7)
            #expect(try await queues[1].withNext { "\($0)" } == "7")
            #expect(try await result == "7")
            async let failure = code { _ = try await queues[0].perform(8, returning: String.self) }
            await #expect(throws: Failure.self) { try await queues[1].withNext { _ in throw Failure() } }
            #expect(await failure == .failed)
            async let nothing = code { _ = try await queues[0].perform(9, returning: String.self) }
            try await queues[1].withNext { _ in }
            #expect(await nothing == .failed)
            try await nothingIsLeft(coordinations)
        }
    }

    @Test("A dead consumer's item goes to another consumer")
    func deadConsumersItemIsReassigned() async throws {
        try await withCoordinations(of: 3) { coordinations, nodes in
            let queues = coordinations.map { $0.queue("jobs", of: String.self) }
            let latch = try coordinations[2].countdownLatch("taken", count: 1)
            let dying = Task {
                try await queues[2].withNext { job in
                    try await latch.countDown()
                    try await Task.sleep(for: .seconds(3600))
                }
            }
            try await queues[0].add("job")
            try await latch.wait()
            let next = Task { try await queues[1].withNext { $0 } }
            await nodes[2].membership.leave(isAbrupt: true)
            #expect(try await next.value == "job")
            await nodes[2].leave()
            #expect(await code { try await dying.value } == .lost)
            try await nothingIsLeft(Array(coordinations.prefix(2)))
        }
    }

    /// An item that will go to another consumer is not done, though the closure has returned.
    @Test("A consumer whose node leaves gets `lost`, even if its closure returns")
    func consumerOnLeavingNodeGetsLost() async throws {
        try await withCoordinations(of: 3) { coordinations, nodes in
            let queues = coordinations.map { $0.queue("jobs", of: String.self) }
            try await queues[0].add("job")
            let failure = await code {
                try await queues[2].withNext { [node = nodes[2]] _ in
                    await node.membership.leave(isAbrupt: true)
                    // The node can still finish the item until this returns.
                    await node.leave()
                }
            }
            #expect(failure == .lost)
            #expect(try await queues[1].withNext { $0 } == "job")
        }
    }
}

@Suite("Shares of work")
struct ShareTests {
    private let items = (0..<300).map { "part \($0)" }

    private func owners(among members: [String]) -> [String: String] {
        Dictionary(
            uniqueKeysWithValues: items.compactMap { item in
                Shares.owner(of: item, among: members).map { (item, members[$0]) }
            })
    }

    @Test("Items spread over all members, and only a departed member's items move")
    func itemsSpreadAndRarelyMove() {
        let before = owners(among: ["a", "b", "c"])
        let after = owners(among: ["a", "c"])
        #expect(before.count == items.count && after.count == items.count)
        for name in ["a", "b", "c"] { #expect(before.values.count { $0 == name } > 60) }
        // Only the departed member's items have moved.
        #expect(items.allSatisfy { before[$0] == "b" || before[$0] == after[$0] })
        #expect(Shares.owner(of: "x", among: []) == nil)
    }

    @Test("A member's share grows when another member leaves")
    func areDividedAgainAtEachView() async throws {
        try await withCluster(of: 2) { nodes in
            var shares: [AsyncStream<[Int]>.Iterator] = nodes.map { $0.shares(of: Array(0..<20)).makeAsyncIterator() }
            let first = await shares[0].next() ?? []
            let second = await shares[1].next() ?? []
            #expect((first + second).sorted() == Array(0..<20))
            await nodes[1].leave()
            #expect(await shares[0].next() == Array(0..<20))
            #expect(await shares[1].next() == nil)
        }
    }
}
