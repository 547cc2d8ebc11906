import ArgumentParser
import Glibc
import Lockstep
import LockstepConsole
import LockstepProcessCluster

/// A part of `lockstep-perf coordination` that the parent asks of a member.
enum CoordinationStep: String {
    case acquireAlone, holdMany, takeTurnsAtLock, passBarriers, takeTurnsAsLeader, becomeLeader, succeedLeader
}

/// One member of a measurement, started by `lockstep-perf coordination`.
struct CoordinationMember: AsyncParsableCommand {
    static let name = "coordination-member"
    static let configuration = CommandConfiguration(
        commandName: name,
        abstract: "Be a member of a measurement. Started by 'lockstep-perf coordination'.",
        shouldDisplay: false
    )

    @OptionGroup var member: MemberOptions
    @Option var folder: String
    @Option var caller: CallerPlace
    @Option var clients: Int
    @Option var seconds: Double
    @Option var asService: Bool

    func run() async throws {
        let signals = ProgramSignals.sequence(SIGUSR1)
        let node = try await member.join(
            regionBytes: 1 << 30, dataDirectory: asService ? "\(folder)/\(member.name)" : nil)
        var bench = try await CoordinationBench(
            node, asClient: asService, members: member.expecting, clients: clients, seconds: seconds)
        try SteppedMembers.say([:])
        for await _ in signals {
            let step: CoordinationStep = try SteppedMembers.step(in: folder)
            // The clients that hold many locks are not members, and run where other programs do.
            let executor = step == .holdMany ? nil : caller.executor(of: node)
            try SteppedMembers.say(await withTaskExecutorPreference(executor) { try await bench.perform(step) })
        }
    }
}
