import ArgumentParser
import Lockstep

/// One member of a measurement, started by `lockstep-perf calls`.
struct CallsMember: AsyncParsableCommand {
    static let name = "calls-member"
    static let configuration = CommandConfiguration(
        commandName: name,
        abstract: "Be a member of a measurement. Started by 'lockstep-perf calls'.",
        shouldDisplay: false
    )

    @OptionGroup var member: MemberOptions
    @Option var callers: Int
    @Option var mode: CallMode
    @Option var caller: CallerPlace
    @Option var seconds: Double
    @Flag var canary = false

    func run() async throws {
        let setup = CallsSetup(
            members: member.expecting, callers: callers, mode: mode, caller: caller, seconds: seconds,
            pollers: member.pollers, fabric: member.fabric, usesCanary: canary
        )
        let node = try await member.join(regionBytes: setup.raw.regionBytes)
        let results = try await setup.measure(with: node) { try SteppedMembers.say([:]) }
        try SteppedMembers.say(answer: results)
        try await member.stay()
    }
}

extension CallsSetup {
    /// Runs one member's part.
    func measure(with node: Node, afterRound: @escaping @Sendable () throws -> Void) async throws -> RoundResults {
        try await Task(executorPreference: caller.executor(of: node)) { try await runRounds(node, afterRound) }.value
    }

    private func runRounds(_ node: Node, _ afterRound: () throws -> Void) async throws -> RoundResults {
        let memory = try await BenchmarkMemory(node, ringBytes: raw.ringBytes)
        var bench = try await CallsBench(node, memory, self)
        let view = node.membership.view.number
        let plan = MulticastPlan(seconds: seconds)
        var rounds: [RoundFigures] = []
        for round in 0...MulticastPlan.rounds {
            rounds.append(try await bench.run(round: round, plan.slices(round: round)))
            try afterRound()
        }
        var limits = bench.limits
        limits.viewChanges = node.membership.view.number - view
        return RoundResults(rounds: rounds, limits: limits)
    }
}
