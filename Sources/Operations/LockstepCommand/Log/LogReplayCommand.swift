import ArgumentParser
@_spi(Services) import Lockstep
import LockstepConsole
import LockstepProcesses
import LockstepSettings

/// `lockstep log replay`: runs a log with the actor of the user's program.
struct LogReplayCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "replay",
        abstract: "Run a group's log with the code of your program, and find where replicas differ.",
        discussion: """
            The command starts your program, which needs no change. The program's node forms a cluster of its own, \
            without a data directory or a network. When the program hosts the group, it replays the log and exits. \
            Everything that the program does before that point happens as usual.

            Each directory is replayed in a replica of its own, and is never written to. The replicas are compared \
            with each other, and with the snapshots in the directories. To find an update that is not deterministic, \
            name the same directory twice.

            The exit code is 0 if no difference was found, 1 if a difference was found, and greater than 1 if the \
            replay failed.
            """)

    @Argument(help: "The data directories to replay.")
    var directories: [String]

    @Option(help: "The name of the group.")
    var group: String

    @Option(help: "Start at the last snapshot at or before this version, or else at the oldest snapshot.")
    var from: UInt64 = 0

    @Option(help: "The last version to run. (default: the last version that all directories have)")
    var until: UInt64?

    @Option(
        help: "The number of updates between two comparisons. Raise it for a large state, and then narrow with --from.")
    var every: UInt64 = 1

    @Option(
        help: ArgumentHelp("How long to wait for the program to host the group.", valueName: "duration"),
        transform: Formats.duration.value)
    var startTimeout = Duration.seconds(60)

    @Option(parsing: .remaining, help: "The program that hosts the group, and its arguments. Put this option last.")
    var program: [String] = []

    /// `EX_SOFTWARE`
    private static let programFailed = ProgramExit(code: 70)

    func validate() throws {
        guard !program.isEmpty else {
            throw ValidationError("Name the program that hosts \"\(group)\" with --program.")
        }
        guard every > 0 else { throw ValidationError("--every is 0; it must be 1 or more.") }
    }

    func run() async throws {
        let child = try await start()
        while !child.isAtEnd {
            for line in child.newLines() {
                if line.hasPrefix(LogReplay.lastLinePrefix),
                    let code = Int32(line.dropFirst(LogReplay.lastLinePrefix.count))
                {
                    throw ProgramExit(code: code)
                }
                Terminal.writeLine(line)
            }
            ChildProcess.wait(for: [child], upTo: .milliseconds(100))
        }
        Terminal.writeError(
            "\"\(program[0])\" has ended during the replay. If an update has ended it, stop earlier with --until.")
        throw Self.programFailed
    }

    /// Starts the program, and waits until it hosts the group.
    private func start() async throws -> ChildProcess {
        var replay = LogReplay(of: GroupID(group), in: directories, until: until)
        replay.from = from
        replay.comparisonInterval = every
        do {
            let child = try ChildProcess("/usr/bin/env", [replay.environmentEntry] + program)
            _ = try await child.line(within: startTimeout) { $0.hasSuffix(LogReplay.firstLine) }
            return child
        } catch {
            Terminal.writeError(
                "\"\(program[0])\" did not host \"\(group)\". It must do so without waiting for other members. \(error)"
            )
            throw Self.programFailed
        }
    }
}
