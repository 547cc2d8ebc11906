import ArgumentParser
import LockstepCoordination
import LockstepFleet

/// One client of the fleet of `lockstep-lab soak`.
struct FleetClientCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: FleetClientProcess.command,
        abstract: "Be a client of a fleet. Started by 'lockstep-lab soak'.",
        shouldDisplay: false
    )

    @Argument(parsing: .captureForPassthrough) var words: [String]

    func run() async throws { try await FleetClientProcess(words).run() }
}

/// One member of the fleet of `lockstep-lab soak`.
struct FleetWorkerCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: FleetWorker.command,
        abstract: "Be a member of a fleet. Started by 'lockstep-lab soak'.",
        shouldDisplay: false
    )

    @Argument(parsing: .captureForPassthrough) var words: [String]

    func run() async throws {
        try await FleetWorker(words).run { node in
            let coordination = try await node.coordination()
            // These queries return once this member has the groups' state. From then on the others may be killed.
            _ = try await (coordination.isIdle, coordination.counter("begun").value)
            return FleetShares(coordination, of: node)
        }
    }
}
