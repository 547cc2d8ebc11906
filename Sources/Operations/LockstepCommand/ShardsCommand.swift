import ArgumentParser
import Lockstep
import LockstepConsole
import LockstepShards

/// The commands for a sharded actor of a running cluster.
struct ShardsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "shards", abstract: "Verify, resize or repair a sharded actor of a running cluster.",
        discussion: """
            These commands connect as a client. On the host of a member that shares memory, and as its user, they need no option. \
            Elsewhere they use the settings LOCKSTEP_CLUSTER, LOCKSTEP_SEEDS, LOCKSTEP_KEY_FILE, LOCKSTEP_SECURITY, and LOCKSTEP_NAME for \
            the name in their certificate, which is "client" by default. LOCKSTEP_JOIN_TIMEOUT and LOCKSTEP_CALL_TIMEOUT limit their waits.
            """,
        subcommands: [ShardsVerifyCommand.self, ShardsResizeCommand.self, ShardsRepairCommand.self])
}

/// The options that name a sharded actor and its cluster.
struct ShardedActorOptions: ParsableArguments {
    @Argument(help: "The name under which the actor is hosted, without the number of a shard.")
    var name: String

    @Option(help: .cluster)
    var cluster: String?

    /// Runs `body` with the actor's shards, and reports its error as the failure of the command.
    func withControl(_ body: (ShardControl) async throws -> Void) async throws {
        var client: Client?
        do {
            let connected = try await Client.connect(.ofCommand("client", cluster: cluster))
            client = connected
            try await body(ShardControl(connected, GroupID(name)))
            await connected.close()
        } catch let error as LockstepError {
            await client?.close()
            throw ProgramFailure(
                error.code == .schemaMismatch ? "\"\(name)\" is no sharded actor. \(error.message)" : error.message)
        }
    }
}

/// `lockstep shards verify`: checks that each slot has one owner.
struct ShardsVerifyCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify", abstract: "Check that each slot has exactly one owner, and list the shards.",
        discussion: """
            The shards also compare their counts of the messages between them. Calls go on meanwhile. If the shards disagree, they \
            stop, and the exit code is 1.
            """)

    @OptionGroup var actor: ShardedActorOptions

    func run() async throws {
        try await actor.withControl { control in
            let shards = try await control.verify()
            let rows =
                [["shard", "slots", "entries", "held slots"]]
                + shards.map { [$0.index, $0.slots, $0.entries, $0.heldSlots].map(\.grouped) }
            for row in rows { Terminal.writeLine(row.map { $0.leftPadded(to: 12) }.joined()) }
            Terminal.writeLine(
                "Each slot of \"\(actor.name)\" has one owner, and no message between its shards was lost.")
        }
    }
}

/// `lockstep shards resize`: changes the number of shards.
struct ShardsResizeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "resize", abstract: "Change the number of shards while calls continue.",
        discussion: "The resize goes on if this command is interrupted. Run the command again to wait for its end.")

    @OptionGroup var actor: ShardedActorOptions

    @Option(name: .customLong("to"), help: "The new number of shards, 1 to 1024.")
    var count: Int

    func run() async throws {
        try await actor.withControl { control in
            let progress = ProgressLine()
            defer { progress.clear() }
            try await control.resize(to: count) { progress.show("\($0.grouped) slots have yet to move") }
            progress.clear()
            Terminal.writeLine("\"\(actor.name)\" has \(count) \(count == 1 ? "shard" : "shards").")
        }
    }
}

/// `lockstep shards repair`: resumes shards that disagree.
struct ShardsRepairCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "repair", abstract: "Resume shards that have stopped because they disagree.",
        discussion: """
            A slot that two shards have keeps the entries of one of them, and a slot that no shard has begins empty. An update of \
            several keys that was under way may have changed only some of them. Prefer backups of one moment, if you have them.
            """)

    @OptionGroup var actor: ShardedActorOptions

    @Flag(help: "Confirm that entries may be lost.")
    var acceptLoss = false

    func validate() throws {
        guard acceptLoss else { throw ValidationError("A repair may lose entries. Add --accept-loss to confirm that.") }
    }

    func run() async throws {
        try await actor.withControl { control in
            let slots = try await control.repair()
            _ = try await control.verify()
            Terminal.writeLine(
                "The shards of \"\(actor.name)\" agree. \(slots.grouped) slots had no owner, or several.")
        }
    }
}
