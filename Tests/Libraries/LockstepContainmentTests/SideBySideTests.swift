import Glibc
@_spi(Services) import LockstepShards
import LockstepTesting
import Synchronization
import Testing

private enum FirstLimit {
    @Replicated distributed actor Till {
        typealias Change = Int
        private var balance = 100

        distributed func withdraw(_ amount: Int) {
            if amount <= 50 { balance -= amount }
            publish(balance)
        }

        distributed func limit() -> Int { 50 }

        @Query distributed func rest() -> Int { balance }
    }
}

private enum SecondLimit {
    @Replicated distributed actor Till {
        typealias Change = Int
        private var balance = 100

        distributed func withdraw(_ amount: Int) {
            if amount <= 90 { balance -= amount }
            publish(balance)
        }

        distributed func limit() -> Int { 90 }

        @Query distributed func rest() -> Int { balance }
    }
}

private enum Silent {
    @Replicated distributed actor Shop {
        typealias Effect = Int

        distributed func sell() { perform(1) }

        distributed func remind() {}
    }
}

private enum Reminding {
    @Replicated distributed actor Shop {
        typealias Effect = Int

        distributed func sell() {
            timer(after: .seconds(3600)).remind()
            perform(1)
        }

        distributed func remind() {}
    }
}

@Replicated private distributed actor Sleeper {
    distributed func touch() {}

    /// Keeps the thread of the asked replica busy.
    @Query distributed func doze(microseconds: UInt32) { usleep(microseconds) }
}

@Suite("Two builds that run side by side", .timeLimit(.minutes(2)))
struct SideBySideTests {
    /// Returns the value of a call; nil if the replica was stopped or refilled while the call ran.
    private func unlessRefilled<Value>(_ call: () async throws -> Value) async throws -> Value? {
        do {
            return try await call()
        } catch let error as LockstepError where [.outcomeUnknown, .notExecuted, .notReplica].contains(error.code) {
            return nil
        }
    }

    @Test(
        "No result, query, change or effect shows what only the minority of the builds has computed",
        arguments: [false, true], [1, 2])
    func minority(isDurable: Bool, upgraded: Int) async throws {
        try await withTestCluster(of: 3, durable: isDurable) { cluster in
            let performed = Mutex<Set<Int>>([])
            let perform: @Sendable (Int) -> Void = { owed in performed.withLock { _ = $0.insert(owed) } }
            var handles: [any ShardedHandle] = []
            for name in cluster.names {
                handles.append(
                    try await MeterRelease.firstPrice.host(
                        on: cluster[name], options: cluster.usualOptions, perform: perform))
            }
            for (place, name) in cluster.names.prefix(upgraded).enumerated() {
                try await cluster.waitUntilReady()
                handles[place] = try await MeterRelease.secondPrice.host(
                    on: cluster.restart(name), options: cluster.usualOptions, perform: perform)
            }
            let new = try #require(handles[0] as? SecondPrice.Meter.Sharded)
            let old = try #require(handles[2] as? FirstPrice.Meter.Sharded)
            let price = upgraded == 1 ? 2 : 3
            for key in ["ann", "bob", "cy", "dee"] {
                try await cluster.waitUntilReady()
                for quote in [{ try await new[key].quote(10) }, { try await old[key].quote(10) }] {
                    #expect([nil, 10 * price].contains(try await unlessRefilled(quote)))
                    try await cluster.waitUntilReady()
                }
                _ = try await unlessRefilled { try await new[key].bill(10) }
                #expect([nil, 10 * price].contains(try await unlessRefilled { try await new[key].debt() }))
                #expect([nil, 10 * price].contains(try await unlessRefilled { try await old[key].debt() }))
                try await cluster.waitUntilReady()
                #expect(try await [new[key].debt(), old[key].debt()] == [10 * price, 10 * price])
            }
            while performed.withLock(\.isEmpty) { try await Task.sleep(for: .milliseconds(5)) }
            #expect(performed.withLock { $0 } == [10 * price])
        }
    }

    @Test(
        "The readers and waiters of the outvoted replica never see its state",
        arguments: [GroupOptions.Execution.inline, .dedicatedThread], [false, true])
    func watchers(execution: GroupOptions.Execution, usesCanary: Bool) async throws {
        try await withTestCluster(of: 3) { cluster in
            var options = GroupOptions()
            options.execution = execution
            options.usesCanary = usesCanary
            options.build = 1
            let old = try await cluster["a"].host("till", options: options) { FirstLimit.Till(actorSystem: $0) }
            _ = try await cluster["b"].host("till", options: options) { FirstLimit.Till(actorSystem: $0) }
            options.build = 2
            let new = try await cluster["c"].host("till", options: options) { SecondLimit.Till(actorSystem: $0) }
            try await new.withdraw(1)
            var changes = new.group.changes.makeAsyncIterator()
            async let awaited = new.group.wait { till in till.rest() == 99 ? nil : till.rest() }
            try await old.withdraw(80)
            try await old.withdraw(9)
            if case .change(let balance, _)? = try await changes.next() { #expect(balance == 99) }
            #expect([nil, 90].contains(try? await awaited))
            try await cluster.waitUntilReady()
            #expect(try await new.rest() == 90)
        }
    }

    @Test(
        "A replica of another build answers although a view began between its first agreement and the announcement of its state",
        arguments: [false, true])
    func viewDuringJoin(isDurable: Bool) async throws {
        try await withTestCluster(of: 3, durable: isDurable) { cluster in
            func host(_ group: GroupID = "sleeper", on name: String, build: UInt64) async throws -> Sleeper.Handle {
                var options = cluster.usualOptions
                options.execution = .dedicatedThread
                options.build = build
                return try await cluster[name].host(group, options: options) { Sleeper(actorSystem: $0) }
            }
            var old: [Sleeper.Handle] = []
            for name in cluster.names { old.append(try await host(on: name, build: 1)) }
            try await old[0].touch()
            for name in cluster.names { _ = try await host("other", on: name, build: 1) }
            try await cluster.waitUntilReady()
            try await cluster["c"].leave()
            try await cluster.start(["c"])

            // One report of the first round is late, and the new replica reads that report only after the next view has begun.
            async let reporter: Void = old[1].reading(.local).doze(microseconds: 600_000)
            let new = try await host(on: "c", build: 2)
            try await Task.sleep(for: .milliseconds(400))
            async let joiner: Void = new.reading(.local).doze(microseconds: 1_200_000)
            try await reporter
            try await Task.sleep(for: .milliseconds(100))
            _ = try await host("other", on: "c", build: 1)
            try await joiner
            try await new.touch()
        }
    }

    @Test(
        "A build that only sets a further timer is outvoted too, because it would give later effects other IDs")
    func furtherTimer() async throws {
        try await withTestCluster(of: 3) { cluster in
            let perform: @Sendable (Int, EffectID) -> Void = { _, _ in }
            var options = GroupOptions()
            options.build = 1
            let old = try await cluster["a"].host("shop", options: options, performing: perform) {
                Silent.Shop(actorSystem: $0)
            }
            _ = try await cluster["b"].host("shop", options: options, performing: perform) {
                Silent.Shop(actorSystem: $0)
            }
            options.build = 2
            let new = try await cluster["c"].host("shop", options: options, performing: perform) {
                Reminding.Shop(actorSystem: $0)
            }
            try await old.remind()
            try await old.sell()
            try await waitUntil { try await unlessRefilled { try await new.remind() } != nil }
            #expect(try await new.group.status().timers == 0)
        }
    }

    @Test("The first calls of an upgraded member are compared too", arguments: [false, true])
    func firstCalls(isDurable: Bool) async throws {
        try await withTestCluster(of: 3, durable: isDurable) { cluster in
            var options = cluster.usualOptions
            options.repairPause = .milliseconds(20)
            options.build = 1
            for name in cluster.names {
                _ = try await cluster[name].host("till", options: options) { FirstLimit.Till(actorSystem: $0) }
            }
            try await cluster.waitUntilReady()
            options.build = 2
            for _ in 0..<5 {
                let new = try await cluster.restart("a").host("till", options: options) {
                    SecondLimit.Till(actorSystem: $0)
                }
                #expect([nil, 50].contains(try await unlessRefilled { try await new.limit() }))
                try await cluster.waitUntilReady()
            }
        }
    }

    @Test("A member of the previous release can leave while it outvotes the upgraded member at each call")
    func leaveWhileDiffering() async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            let meters = try await cluster.hostFirstPrice()
            try await MeterRelease.secondPrice.host(on: cluster.restart("a"), options: cluster.usualOptions)
            try await cluster.waitUntilReady()
            let calls = Task { while true { _ = try await unlessRefilled { try await meters["ann"].use(1) } } }
            defer { calls.cancel() }
            let view = try cluster["b"].membership.view.number
            try await waitUntil { try cluster["b"].membership.view.number > view }
            let leaving = try cluster["b"]
            await leaving.leave(within: leaving.configuration.leaveTimeout)
            // This throws if the node has given up its hand-over.
            try await leaving.run()
        }
    }

    @Test("After a crash of all members, a replica for whose comparison no call has waited gives no member its state")
    func uncomparedReplica() async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            @Sendable func host(_ release: MeterRelease, on name: String) async throws -> any ShardedHandle {
                var options = cluster.usualOptions
                options.sends = name != "c"
                return try await release.host(on: cluster[name], options: options)
            }
            var handle = try await host(.firstPrice, on: "a")
            _ = try await host(.firstPrice, on: "b")
            _ = try await host(.secondPrice, on: "c")
            try await cluster.waitUntilReady()
            #expect(try await #require(handle as? FirstPrice.Meter.Sharded)["ann"].use(10) == 20)
            try await cluster.restart()
            _ = try await host(.secondPrice, on: "c")
            async let upgraded = host(.secondPrice, on: "b")
            handle = try await host(.firstPrice, on: "a")
            _ = try await upgraded
            try await cluster.waitUntilReady()
            #expect(try await #require(handle as? FirstPrice.Meter.Sharded)["ann"].debt() == 20)
        }
    }

    @Test("Builds that compute the same need no refill, and a new variable counts from the end of the upgrade")
    func newVariable() async throws {
        try await withTestCluster(of: 3) { cluster in
            for name in cluster.names {
                try await MeterRelease.firstPrice.host(on: cluster[name], options: GroupOptions())
            }
            try await cluster.waitUntilReady()
            let error = await #expect(throws: LockstepError.self) {
                try await MeterRelease.countingAtOnce.host(on: cluster.restart("a"), options: GroupOptions())
            }
            #expect(error?.message.contains("mark it `@Since(2)`") == true)
            for (step, name) in cluster.names.enumerated() {
                let handle = try await MeterRelease.counting.host(on: cluster.restart(name), options: GroupOptions())
                let meters = try #require(handle as? Counting.Meter.Sharded)
                try await cluster.waitUntilReady()
                let view = try cluster[name].membership.view.number
                for key in ["ann", "bob", "cy", "dee"] {
                    #expect(try await meters[key].use(1) == 2 * (step + 1))
                    #expect(try await meters[key].useCount() == (name == "c" ? 1 : 0))
                }
                #expect(try cluster[name].membership.view.number == view)
            }
        }
    }
}
