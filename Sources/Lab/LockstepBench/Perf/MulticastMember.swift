import ArgumentParser
import Lockstep
import LockstepFleet

/// One member of a measurement, started by `lockstep-lab perf multicast`.
struct MulticastMember: AsyncParsableCommand {
    static let name = "multicast-member"
    static let configuration = CommandConfiguration(
        commandName: name,
        abstract: "Be a member of a measurement. Started by 'lockstep-lab perf multicast'.",
        shouldDisplay: false
    )

    @OptionGroup var member: MemberOptions
    @Option var senders: Int
    @Option var size: Int
    @Option var seconds: Double
    @Option var groups: Int
    @Option var order: PerfOrder
    @Option var ringBytes: Int

    func run() async throws {
        let setup = MulticastSetup(
            members: member.expecting, senders: senders, size: size, seconds: seconds, groups: groups, order: order,
            ringBytes: ringBytes, pollers: member.pollers, fabric: member.fabric
        )
        let node = try await member.join(regionBytes: setup.regionBytes)
        let scraping = Task { [use = member.monitoring] in
            while use == .scraped, (try? await Task.sleep(for: .seconds(1))) != nil {
                try await node.scrape("/metrics")
            }
        }
        try await setup.measure(with: node, member.say)
        scraping.cancel()
        try await scraping.value
        try await member.stay()
    }
}

extension MulticastSetup {
    /// Starts the members on this host, and returns their messages.
    func measureHere(adding options: [String] = []) throws -> [[PerfMessage]] {
        Interruption.watch()
        return try PerfCluster.measure(
            members, command: MulticastMember.name, arguments: arguments + options,
            plan: MulticastPlan(seconds: seconds),
            silentRoundsMax: 2, fabric: fabric)
    }

    /// Runs one member's part, and reports its results after each round and at the end.
    func measure(with node: Node, _ say: @escaping PerfSaying) async throws {
        // On the poller's thread, so that sending involves no other thread.
        let task = Task(executorPreference: node.executor) {
            let memory = try await BenchmarkMemory(node, ringBytes: ringBytes)
            var bench = try await Bench(node, memory, self)
            let plan = MulticastPlan(seconds: seconds)
            for round in 0...MulticastPlan.rounds {
                say(.round(try await bench.run(round: round, plan.slices(round: round))))
            }
            say(.limits(bench.limits))
        }
        try await task.value
    }
}
