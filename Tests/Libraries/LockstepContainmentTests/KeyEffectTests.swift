import LockstepShards
import LockstepTesting
import Synchronization
import Testing

private struct Webhook: Codable, Sendable {
    let tenant: String
    let number: Int
}

@Replicated(key: String.self)
private distributed actor Tenant {
    typealias Effect = Webhook

    private var sent: [EffectID] = []
    private var credit = 0
    private var renewals = 0

    distributed func flood(_ count: Int) { for _ in 0..<count { perform(Webhook(tenant: key, number: 0)) } }

    distributed func send(_ count: Int, inOrder: Bool) {
        for _ in 0..<count { sent.append(perform(Webhook(tenant: key, number: sent.count), inOrder: inOrder)) }
    }

    /// Sends while the actor is lent to the shard of another key.
    @Keyed(by: "other") distributed func send(beside other: String) { send(1, inOrder: true) }

    distributed func withdraw(_ number: Int) -> Bool { cancel(sent[number]) }

    distributed func subscribe() { timer("renewal", every: .seconds(60)).renew() }

    distributed func unsubscribe() -> Bool { cancelTimer("renewal") }

    distributed func pay(_ amount: Int) { credit += amount }

    distributed func renew() throws {
        renewals += 1
        credit -= 1
        if credit < 0 { throw Refused() }
    }

    distributed func plan(_ count: Int) { for _ in 0..<count { timer(after: .seconds(600)).pay(0) } }

    @Query distributed func renewalCount() -> Int { renewals }
}

@Replicated
private distributed actor Mailer {
    typealias Effect = Webhook

    private var sent: [EffectID] = []
    private var ticks = 0
    private var fails = true

    distributed func send(_ count: Int) {
        for _ in 0..<count { sent.append(perform(Webhook(tenant: "a", number: sent.count), inOrder: true)) }
    }

    distributed func withdraw(_ number: Int) -> Bool { cancel(sent[number]) }

    distributed func start() { timer("tick", every: .seconds(60)).tick() }

    distributed func repair() { fails = false }

    distributed func tick() throws {
        ticks += 1
        if fails { throw Refused() }
        if ticks == 3 { cancelTimer("tick") }
    }

    @Query distributed func tickCount() -> Int { ticks }
}

/// Records the webhooks that arrive, and refuses those that a test has blocked.
private final class Receiver: Sendable {
    private struct Rule {
        var isBlocked: @Sendable (Webhook) -> Bool = { _ in false }
    }

    private let rule = Mutex(Rule())
    private let arrived = Mutex<[Webhook]>([])

    func block(_ condition: @escaping @Sendable (Webhook) -> Bool) { rule.withLock { $0.isBlocked = condition } }

    @Sendable func receive(_ hook: Webhook, _: EffectID) throws {
        if rule.withLock({ $0.isBlocked(hook) }) { throw Refused() }
        arrived.withLock { $0.append(hook) }
    }

    func numbers(of tenant: String) -> [Int] { arrived.withLock { $0.filter { $0.tenant == tenant }.map(\.number) } }
}

/// With two or four shards, the keys "a" and "b" are in different shards.
@Suite("Effects and timers belong to their key", .timeLimit(.minutes(2)))
struct KeyEffectTests {
    private let receiver = Receiver()

    private func host(on cluster: TestCluster, shards: Int) async throws -> Tenant.Sharded {
        try await cluster["a"].host("tenants", shards: shards, performing: receiver.receive) { Tenant(actorSystem: $0) }
    }

    @Test("A tenant whose receiver is down reaches its own limit, and other tenants are served")
    func deadReceiver() async throws {
        try await withTestCluster(of: 1) { cluster in
            let tenants = try await cluster["a"].host(
                "tenants", shards: 1,
                performing: { hook, id in
                    if hook.tenant == "down" { try await Task.sleep(for: .seconds(600)) }
                    try receiver.receive(hook, id)
                }
            ) { Tenant(actorSystem: $0) }
            try await tenants["down"].flood(1 << 14)
            #expect(await code { try await tenants["down"].flood(1) } == .outboxFull)
            try await tenants["up"].send(2, inOrder: false)
            try await waitUntil { receiver.numbers(of: "up").sorted() == [0, 1] }
        }
    }

    @Test(
        "The ordered effects of a key keep their order through failures, loans and a resize, and cancelled effects are left out"
    )
    func orderOfKey() async throws {
        try await withTestCluster(of: 1) { cluster in
            let tenants = try await host(on: cluster, shards: 2)
            receiver.block { $0.number == 0 }
            for (key, other) in [("a", "b"), ("b", "a")] {
                try await tenants[key].send(3, inOrder: true)
                try await tenants[key].send(beside: other)
                try await tenants[key].send(1, inOrder: true)
                #expect(try await tenants[key].withdraw(1))
                #expect(try await !tenants[key].withdraw(1))
            }
            try await tenants.shards.resize(to: 5)
            for key in ["a", "b"] {
                try await tenants[key].send(1, inOrder: true)
                #expect(try await tenants[key].withdraw(2))
            }
            // The cancellation may travel to another shard.
            try await tenants.shards.verify()
            #expect(receiver.numbers(of: "a") + receiver.numbers(of: "b") == [])
            #expect(try await tenants["b"].withdraw(0))
            try await waitUntil { receiver.numbers(of: "b").count == 3 }
            receiver.block { _ in false }
            try await waitUntil { receiver.numbers(of: "a").count == 4 }
            #expect(receiver.numbers(of: "a") == [0, 3, 4, 5])
            #expect(receiver.numbers(of: "b") == [3, 4, 5])
        }
    }

    @Test("The ordered effects of a group wait for a failing effect until that effect is cancelled")
    func orderOfGroup() async throws {
        try await withTestCluster(of: 1) { cluster in
            let mailer = try await cluster["a"].host("mailer", performing: receiver.receive) { Mailer(actorSystem: $0) }
            receiver.block { $0.number == 1 }
            try await mailer.send(40)
            try await waitUntil { receiver.numbers(of: "a") == [0] }
            #expect(try await [mailer.withdraw(2), mailer.withdraw(1), mailer.withdraw(1)] == [true, true, false])
            try await waitUntil { try await mailer.group.status().outbox == 0 }
            #expect(receiver.numbers(of: "a") == [0] + Array(3..<40))
        }
    }

    @Test("As many effects run at once as the setting allows, and each member performs those of some shards")
    func concurrency() async throws {
        try await withTestCluster(of: 3) { cluster in
            let begun = Shared<[String: Int]>([:])
            var options = GroupOptions()
            options.effectConcurrency = 100
            let handles = try await withThrowingTaskGroup(of: Tenant.Sharded.self) { [options] tasks in
                for name in cluster.names {
                    tasks.addTask {
                        try await cluster[name].host(
                            "tenants", shards: 6, options: options,
                            performing: { _, _ in
                                begun.withLock { $0[name, default: 0] += 1 }
                                try await Task.sleep(for: .seconds(600))
                            }
                        ) { Tenant(actorSystem: $0) }
                    }
                }
                return try await tasks.reduce(into: []) { $0.append($1) }
            }
            // A key has at most as many attempts in flight as the setting says.
            try await handles[0]["many"].flood(150)
            try await waitUntil { begun.withLock { $0.values.reduce(0, +) } >= 100 }
            for key in 0..<60 { try await handles[0]["\(key)"].flood(1) }
            try await waitUntil { begun.withLock { $0.values.reduce(0, +) } >= 160 }
            #expect(begun.withLock { $0.count == 3 && $0.values.reduce(0, +) == 160 })
        }
    }

    @Test("A repeating timer of a key outlives errors and a resize, until it is cancelled")
    func repeatingTimerOfKey() async throws {
        try await withTestCluster(of: 1) { cluster in
            let tenants = try await host(on: cluster, shards: 1)
            for key in ["a", "b"] { try await tenants[key].subscribe() }
            try await cluster.advanceClock(by: .seconds(150))
            for key in ["a", "b"] { try await tenants[key].pay(100) }
            try await tenants.shards.resize(to: 2)
            try await cluster.advanceClock(by: .seconds(180))
            #expect(try await tenants["a"].unsubscribe())
            try await cluster.advanceClock(by: .seconds(60))
            #expect(try await [tenants["a"].renewalCount(), tenants["b"].renewalCount()] == [3, 4])
        }
    }

    @Test("A repeating timer of a group outlives errors, and its method can cancel it")
    func repeatingTimerOfGroup() async throws {
        try await withTestCluster(of: 1) { cluster in
            let mailer = try await cluster["a"].host("mailer", performing: receiver.receive) { Mailer(actorSystem: $0) }
            try await mailer.start()
            try await cluster.advanceClock(by: .seconds(150))
            #expect(try await mailer.tickCount() == 0)
            try await mailer.repair()
            try await cluster.advanceClock(by: .seconds(600))
            #expect(try await mailer.tickCount() == 3)
            #expect(try await mailer.group.status().timers == 0)
        }
    }

    @Test("A key that has too many timers gets no further timer, and other keys do")
    func timersOfKey() async throws {
        try await withTestCluster(of: 1) { cluster in
            let tenants = try await host(on: cluster, shards: 1)
            for _ in 0..<64 { try await tenants["a"].plan(1024) }
            #expect(await code { try await tenants["a"].plan(1) } == .outboxFull)
            try await tenants["b"].plan(1)
        }
    }
}
