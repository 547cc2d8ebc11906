import ArgumentParser

/// Measures hosts: the speed of writes and messages, and the cost of waiting.
package struct PerfCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "perf",
        abstract:
            "Measure how fast writes and messages are, how soon members go on without one, and what idle nodes cost.",
        subcommands: [
            FabricCommand.self, MulticastCommand.self, CallsCommand.self, FailoverCommand.self, TransferCommand.self,
            CoordinationCommand.self, DurableCommand.self, StateCommand.self, ShardsCommand.self,
            BulkCommand.self, CollectivesCommand.self, StreamsCommand.self, StreamsMember.self,
            MirrorMember.self,
            ByzantineCommand.self, HostingCommand.self,
            BulkMember.self, GalleryMember.self,
            IdleCommand.self, FabricMember.self, MulticastMember.self, CallsMember.self, TransferMember.self,
            CoordinationMember.self, DurableMember.self, StateMember.self, ShardsMember.self,
            IdleMember.self,
        ]
    )

    package init() {}
}
