import ArgumentParser
import LockstepCoordination
import LockstepProcessCluster

/// One client of the process cluster of `lockstep-lab soak`.
struct ClientCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: ClientProgram.command,
        abstract: "Be a client of a process cluster. Started by 'lockstep-lab soak'.",
        shouldDisplay: false
    )

    @Argument(parsing: .captureForPassthrough) var words: [String]

    func run() async throws { try await ClientProgram(words).run() }
}

/// One member of the process cluster of `lockstep-lab soak`.
struct WorkerCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: WorkerProgram.command,
        abstract: "Be a member of a process cluster. Started by 'lockstep-lab soak'.",
        shouldDisplay: false
    )

    @Argument(parsing: .captureForPassthrough) var words: [String]

    func run() async throws {
        try await WorkerProgram(words).run { node in
            let coordination = try await node.coordination()
            // These queries return once this member has the groups' state. From then on the others may be killed.
            _ = try await (coordination.isIdle, coordination.counter("begun").value)
            return CoordinationActivity(coordination, of: node)
        }
    }
}
