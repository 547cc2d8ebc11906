import ArgumentParser
import LockstepConsole
import LockstepProcessCluster

/// Measures how many calls all members execute, and how soon a caller has the result.
struct CallsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "calls",
        abstract: "Measure the rate and the latency of calls of a replicated actor.",
        discussion: """
            Starts member processes on this host, which call a method of three integers that every member executes. \
            The sums of all calls, and the states of all replicas, are compared.

            Raw messages of 100 bytes are measured in turn with it, from the same callers, who send one at a time as they \
            call: 'lockstep-perf multicast' has the rate of many that are sent together. The exit code is 0 if every member \
            has executed what was called.

            With --fabric tcp or tls, the latency is also compared with one request and answer on a plain, unencrypted \
            connection between two of the members.

            \(HostOptions.discussion)
            """
    )

    @Option(help: "How many members there are, 1 to 64.")
    var members = 3

    @Option(help: ArgumentHelp("How many of them call: all, one, or a number.", valueName: "all|one|number"))
    var callers = SenderCount.all

    @Option(help: "pipelined: 2,048 calls of each caller are on their way. awaited: one.")
    var mode = CallMode.pipelined

    @Option(help: CallerPlace.help)
    var caller = CallerPlace.poller

    @Option(help: "How long calls are made, in seconds. The raw messages and the latencies take as much again.")
    var seconds = 5.0

    @Flag(help: "Let one member run each call before the others.")
    var canary = false

    @OptionGroup var node: PollerOptions

    @Option(help: PerfFabric.help)
    var fabric: PerfFabric?

    @OptionGroup(title: "Across hosts") var hosts: HostOptions

    @OptionGroup var output: ReportOutput

    func validate() throws {
        try ValidationError.check(members, in: 1...64, named: "--members")
        try ValidationError.check(callers.count(of: members), in: 1...members, named: "--callers")
        try ValidationError.check(seconds: seconds)
        try hosts.check(fabric, members: members)
    }

    func run() async throws {
        let setup = setup
        guard let found = try await measure(setup) else { return }
        try output.write(CallsFigures(setup, found).report)
    }

    private var setup: CallsSetup {
        CallsSetup(
            members: members, callers: callers.count(of: members), mode: mode, caller: caller, seconds: seconds,
            pollers: node.pollers, fabric: hosts.choose(fabric), usesCanary: canary
        )
    }

    /// Returns the results of all members; nil if another member collects them.
    private func measure(_ setup: CallsSetup) async throws -> PerfFindings<RoundResults>? {
        if let host = try hosts.member(of: members, over: fabric, pollers: node.pollers) {
            return try await host.measure(["calls"] + setup.arguments, regionBytes: setup.raw.regionBytes) {
                try await setup.measure(with: $0, afterRound: {})
            }
        }
        return try MulticastPlan(seconds: seconds).run(
            CallsMember.name, setup.arguments, count: members, over: setup.fabric, silentRoundsMax: 3)
    }
}
