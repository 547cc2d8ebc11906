import ArgumentParser
import LockstepProcessCluster

/// One member of a measurement, started by `lockstep-perf failover`.
struct FailoverMember: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: WorkerProgram.command,
        abstract: "Be a member of a measurement. Started by 'lockstep-perf failover'.",
        shouldDisplay: false
    )

    @Argument(parsing: .captureForPassthrough) var words: [String]

    func run() async throws { try await WorkerProgram(words).run() }
}
