import ArgumentParser
import LockstepConsole

@main
enum Program {
    static func main() async { await PerfCommand.runAndExit() }
}

/// The command that measures hosts: the speed of writes and messages, and the cost of waiting.
struct PerfCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "lockstep-perf",
        abstract: "Measure how fast writes and messages are, how long a failover takes, and what idle nodes cost.",
        subcommands: measurements + members
    )

    private static let measurements: [any ParsableCommand.Type] = [
        FabricCommand.self, MulticastCommand.self, CallsCommand.self, FailoverCommand.self, TransferCommand.self,
        CoordinationCommand.self, DurableCommand.self, StateCommand.self, ShardsCommand.self, BulkCommand.self,
        CollectivesCommand.self, StreamsCommand.self, ByzantineCommand.self, HostingCommand.self, IdleCommand.self,
    ]

    /// The processes that the measurements start. The help does not list them.
    private static let members: [any ParsableCommand.Type] = [
        FabricMember.self, MulticastMember.self, CallsMember.self, FailoverMember.self, TransferMember.self,
        CoordinationMember.self, DurableMember.self, StateMember.self, ShardsMember.self, BulkMember.self,
        StreamsMember.self, MirrorMember.self, IdleMember.self,
    ]
}
