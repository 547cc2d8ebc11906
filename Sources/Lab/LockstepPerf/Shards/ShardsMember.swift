import ArgumentParser
import DequeModule
import Glibc
import LockstepConsole
import LockstepProcessCluster
@_spi(Services) import LockstepShards

/// A part of `lockstep-perf shards` that the parent asks of a member.
enum ShardsStep: String {
    case typed, batched, unsharded, keyed, transfers
    case forwarded, durableForwarded
    case latency, latencyInResize, total, settle, processor
}

/// One member of a measurement, started by `lockstep-perf shards`.
struct ShardsMember: AsyncParsableCommand {
    static let name = "shards-member"
    static let configuration = CommandConfiguration(
        commandName: name, abstract: "Be a member of a measurement. Started by 'lockstep-perf shards'.",
        shouldDisplay: false)

    private static let accountCount = 100_000
    /// The number of calls that a member has in flight.
    private static let window = 8192

    @OptionGroup var member: MemberOptions
    @Option var folder: String
    @Option var shards: Int
    @Option var milliseconds: Int
    /// True to host the groups that the shards are compared with.
    @Option var compares: Bool

    func run() async throws {
        let signals = ProgramSignals.sequence(SIGUSR1)
        let node = try await member.join(regionBytes: 1 << 28, dataDirectory: "\(folder)/\(member.name)")
        let accounts = try await node.host("accounts", shards: shards, placement: .replicas(3)) {
            ShardedAccounts(actorSystem: $0)
        }
        let others = compares ? try await Others(node) : nil
        let keys = (0..<Self.accountCount).map { "account-\($0)" }.shuffled()
        _ = try await accounts.all.total()
        try SteppedMembers.say([:])
        for await _ in signals {
            let step: ShardsStep = try SteppedMembers.step(in: folder)
            try SteppedMembers.say(await perform(step, accounts, others, keys, on: node))
        }
    }

    /// The groups without shards.
    private struct Others {
        let counter: CallCounter.Handle
        let accounts: UnshardedAccounts.Handle
        let forwarder: Forwarder.Handle
        let durableForwarder: Forwarder.Handle

        init(_ node: Node) async throws {
            counter = try await node.host("counter") { CallCounter(actorSystem: $0) }
            accounts = try await node.host("unsharded") { UnshardedAccounts(actorSystem: $0) }
            forwarder = try await node.host("forwarder") { Forwarder("counter", actorSystem: $0) }
            let durable = GroupOptions(durability: .everyMember)
            _ = try await node.host("durable counter", options: durable) { CallCounter(actorSystem: $0) }.tally()
            durableForwarder = try await node.host("durable forwarder", options: durable) {
                Forwarder("durable counter", actorSystem: $0)
            }
            _ = try await durableForwarder.returnedCount()
        }
    }

    private func perform(
        _ step: ShardsStep, _ accounts: ShardedAccounts.Sharded, _ others: Others?, _ keys: [String], on node: Node
    )
        async throws -> SteppedMembers.Figures
    {
        func key(_ number: Int) -> String { keys[number % keys.count] }
        switch (step, others) {
        case (.keyed, _): return try await measure { try await accounts.pipeline.deposit(1, to: key($0)) }
        case (.transfers, _):
            return try await measure { try await accounts.pipeline.transfer(1, from: key($0), to: key($0 * 7919 + 1)) }
        case (.latency, _), (.latencyInResize, _):
            return try await measureLatency(accounts, keys, resizes: step == .latencyInResize)
        case (.total, _): return ["total": UInt64(try await accounts.all.total().reduce(0, +))]
        case (.settle, _):
            // Replicas move after a pause in the views.
            var view: UInt64 = 0
            while exchange(&view, with: node.membership.view.number) != view { try await Task.sleep(for: .seconds(3)) }
            return [
                "replicas": UInt64(await node.report().groups.count { $0.state == .active })
            ]
        case (.typed, let others?): return try await measure { try await others.counter.pipeline.add($0, 1, 2) }
        case (.unsharded, let others?):
            return try await measure { try await others.accounts.pipeline.deposit(1, to: key($0)) }
        case (.batched, let others?): return try await measureBatches(others.counter)
        case (.forwarded, let others?): return try await measureForwarding(others.forwarder)
        case (.durableForwarded, let others?): return try await measureForwarding(others.durableForwarder)
        default: return ["processor": UInt64(Moment.now.processorNanoseconds)]
        }
    }

    /// Returns the time and the processor time of `body`, with the number of calls that it returns.
    private func timing(_ body: (_ end: Int64) async throws -> Int) async throws -> SteppedMembers.Figures {
        let start = Moment.now
        let calls = try await body(start.nanoseconds + Int64(milliseconds) * 1_000_000)
        let end = Moment.now
        return [
            "calls": UInt64(calls), "time": UInt64(end.nanoseconds - start.nanoseconds),
            "processor": UInt64(end.processorNanoseconds - start.processorNanoseconds),
        ]
    }

    private func measure<Value: Sendable>(_ begin: (Int) async throws -> Call<Value>) async throws
        -> SteppedMembers.Figures
    {
        try await timing { end in
            var calls = Deque<Call<Value>>()
            var count = 0
            while !count.isMultiple(of: 64) || now() < end {
                calls.append(try await begin(count))
                if calls.count == Self.window { _ = try await calls.removeFirst().value }
                count += 1
            }
            for call in calls { _ = try await call.value }
            return count
        }
    }

    private func measureBatches(_ counter: CallCounter.Handle) async throws -> SteppedMembers.Figures {
        try await timing { end in
            var count = 0
            while now() < end {
                let numbers = count..<count + Self.window
                _ = try await counter.batch { batch in try numbers.map { try batch.add($0, 1, 2) } }.last?.value
                count += numbers.count
            }
            return count
        }
    }

    /// Counts calls between two groups when their results are back in the first.
    private func measureForwarding(_ forwarder: Forwarder.Handle) async throws
        -> SteppedMembers.Figures
    {
        let before = try await forwarder.returnedCount()
        return try await timing { _ in
            let count = Int(try await measure { try await forwarder.pipeline.forward($0) }["calls"] ?? 0)
            try await forwarder.group.wait { $0.returnedCount() >= before + count }
            return count
        }
    }

    /// Makes a deposit each half millisecond, to accounts that a resize by one half does not move.
    private func measureLatency(_ accounts: ShardedAccounts.Sharded, _ keys: [String], resizes: Bool) async throws
        -> SteppedMembers.Figures
    {
        let share = 16_384 / shards
        let staying = try keys.filter { try $0.slot % share < share * 2 / 3 - 1 }
        let start = now()
        return try await withThrowingTaskGroup(of: [Int64]?.self) { tasks in
            tasks.addTask {
                if resizes {
                    try await accounts.shards.resize(to: shards * 3 / 2)
                } else {
                    try await Task.sleep(for: .milliseconds(milliseconds))
                }
                return nil
            }
            tasks.addTask {
                var times: [Int64] = []
                repeat {
                    let start = now()
                    _ = try await Task { try await accounts.deposit(0, to: staying.randomElement() ?? "") }.value
                    times.append(now() - start)
                } while (try? await Task.sleep(for: .microseconds(500))) != nil
                return times
            }
            var times: [Int64] = []
            for try await result in tasks {
                tasks.cancelAll()
                times += result ?? []
            }
            return ["p99": UInt64(times.sorted()[times.count * 99 / 100]), "time": UInt64(now() - start)]
        }
    }
}
