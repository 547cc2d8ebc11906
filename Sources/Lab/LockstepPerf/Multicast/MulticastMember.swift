import ArgumentParser
import Lockstep

/// One member of a measurement, started by `lockstep-perf multicast`.
struct MulticastMember: AsyncParsableCommand {
    static let name = "multicast-member"
    static let configuration = CommandConfiguration(
        commandName: name,
        abstract: "Be a member of a measurement. Started by 'lockstep-perf multicast'.",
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
        let results = try await setup.measure(with: node) { try SteppedMembers.say([:]) }
        scraping.cancel()
        try await scraping.value
        try SteppedMembers.say(answer: results)
        try await member.stay()
    }
}

extension MulticastSetup {
    /// Starts the members on this host, and returns their results.
    func measureHere(adding options: [String] = []) throws -> PerfFindings<RoundResults> {
        try MulticastPlan(seconds: seconds).run(
            MulticastMember.name, arguments + options, count: members, over: fabric, silentRoundsMax: 2)
    }

    /// Runs one member's part.
    func measure(with node: Node, afterRound: @escaping @Sendable () throws -> Void) async throws -> RoundResults {
        // On the poller's thread, so that sending involves no other thread.
        let task = Task(executorPreference: node.executor) {
            let memory = try await BenchmarkMemory(node, ringBytes: ringBytes)
            var bench = try await MulticastBench(node, memory, self)
            let plan = MulticastPlan(seconds: seconds)
            var rounds: [RoundFigures] = []
            for round in 0...MulticastPlan.rounds {
                rounds.append(try await bench.run(round: round, plan.slices(round: round)))
                try afterRound()
            }
            return RoundResults(rounds: rounds, limits: bench.limits)
        }
        return try await task.value
    }
}
