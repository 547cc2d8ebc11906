import ArgumentParser
import LockstepFleet

/// One member of a measurement, started by `lockstep-perf failover`.
struct FailoverMember: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: FleetWorker.command,
        abstract: "Be a member of a measurement. Started by 'lockstep-perf failover'.",
        shouldDisplay: false
    )

    @Argument(parsing: .captureForPassthrough) var words: [String]

    func run() async throws { try await FleetWorker(words).run() }
}
