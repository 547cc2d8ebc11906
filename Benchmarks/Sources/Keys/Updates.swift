import LockstepShards
import Synchronization

private struct Negative: Error, Codable {}

/// A million counts in each of two collections.
@Replicated
private distributed actor Counts {
    private var standard: [Int: Int] = [:]
    private var replicated = ReplicatedMap<Int, Int>()

    distributed func fill(_ keys: Range<Int>) {
        for key in keys {
            standard[key] = 0
            replicated[key] = 0
        }
    }

    distributed func addToStandard(_ key: Int) { standard[key, default: 0] += 1 }

    distributed func addToReplicated(_ key: Int) { replicated[key, default: 0] += 1 }

    distributed func tryToAddToStandard(_ key: Int) throws(Negative) {
        if key < 0 { throw Negative() }
        standard[key, default: 0] += 1
    }

    distributed func tryToAddToReplicated(_ key: Int) throws(Negative) {
        if key < 0 { throw Negative() }
        replicated[key, default: 0] += 1
    }
}

@Replicated(key: Int.self)
private distributed actor Tenant {
    typealias Effect = Int

    distributed func notify(_ count: Int) { for number in 0..<count { perform(number) } }
}

/// Prints what the rollback of a method that can throw costs in a large state.
func measureRollback(entries: Int, on nodes: [Node]) async throws {
    let counts = try await nodes.host { try await $0.host("counts") { Counts(actorSystem: $0) } }
    for first in stride(from: 0, to: entries, by: 1000) { try await counts.fill(first..<first + 1000) }
    let methods: [(name: String, call: (Int) async throws -> Void)] = [
        ("Dictionary", counts.addToStandard), ("Dictionary, can throw", counts.tryToAddToStandard),
        ("ReplicatedMap", counts.addToReplicated), ("ReplicatedMap, can throw", counts.tryToAddToReplicated),
    ]
    for (name, call) in methods {
        var calls = 0
        let start = ContinuousClock.now
        while ContinuousClock.now - start < .seconds(1) {
            try await call(.random(in: 0..<entries))
            calls += 1
        }
        print("\(name): \(Int((ContinuousClock.now - start) / .nanoseconds(calls))) ns for an awaited call")
    }
}

/// Prints the rate of effects whose receiver takes 200 milliseconds, with the default concurrency and with a higher one.
func measureEffects(on nodes: [Node]) async throws {
    final class Performed: Sendable { let count = Atomic(0) }
    for concurrency in [GroupOptions().effectConcurrency, 256] {
        var options = GroupOptions()
        options.effectConcurrency = concurrency
        let performed = Performed()
        let perform: @Sendable (Int, EffectID) async throws -> Void = { _, _ in
            try await Task.sleep(for: .milliseconds(200))
            performed.count.add(1, ordering: .relaxed)
        }
        let tenants = try await nodes.host { node in
            try await node.host(GroupID("tenants-\(concurrency)"), shards: 1, options: options, performing: perform) {
                Tenant(actorSystem: $0)
            }
        }
        let start = ContinuousClock.now
        for tenant in 0..<concurrency { try await tenants[tenant].notify(20) }
        while performed.count.load(ordering: .relaxed) < 20 * concurrency {
            try await Task.sleep(for: .milliseconds(1))
        }
        let seconds = (ContinuousClock.now - start) / .seconds(1)
        print("effectConcurrency \(concurrency): \(Int(Double(20 * concurrency) / seconds)) effects a second")
    }
}
