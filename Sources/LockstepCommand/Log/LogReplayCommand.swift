import ArgumentParser
import Lockstep
import LockstepFleet
import LockstepTesting

/// `lockstep log replay`: runs a log with the actor of the user's program.
struct LogReplayCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "replay",
        abstract: "Run a group's log with the code of your program, and find where replicas differ.",
        discussion: """
            The program needs no change. Its node forms a cluster of its own, without a data directory or a network. When it \
            hosts the group, it replays the log and ends. All that it does before that happens as usual.

            Each directory gets one replica, and is only read. The replicas are compared with each other, and with the snapshots \
            that they pass. Name one directory twice to find an update that is not deterministic.

            The exit code is 0 if no difference was found, 1 if one was, and greater if the replay has failed.
            """)

    @Argument(help: "The data directories.")
    var directories: [String]

    @Option(help: "The name of the group.")
    var group: String

    @Option(help: "Begin at the last snapshot up to this version, or else at the oldest.")
    var from: UInt64 = 0

    @Option(help: "The last version to run. By default the last that all directories have.")
    var until: UInt64?

    @Option(
        help: "The number of updates between two comparisons. Raise it for a large state, and then narrow with --from.")
    var every: UInt64 = 1

    @Option(help: "The seconds that the program may take until it hosts the group.")
    var startTimeout: UInt32 = 60

    @Option(parsing: .remaining, help: "The program that hosts the group, and its arguments. It comes last.")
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
        (replay.from, replay.comparisonInterval) = (from, every)
        do {
            let child = try ChildProcess("/usr/bin/env", [replay.environmentEntry] + program)
            _ = try await child.line(within: .seconds(startTimeout)) { $0.hasSuffix(LogReplay.firstLine) }
            return child
        } catch {
            Terminal.writeError(
                "\"\(program[0])\" did not host \"\(group)\". It must do so without waiting for other members. \(error)"
            )
            throw Self.programFailed
        }
    }
}
