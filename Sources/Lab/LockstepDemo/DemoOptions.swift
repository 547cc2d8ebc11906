import Glibc
import LockstepConsole
import LockstepFleet

/// The options of the demonstration. They are read here, because swift-argument-parser takes longer to build than the
/// demonstration.
struct DemoOptions: Equatable {
    var members = 3
    var seconds = 5
    var callers = 16
    var kill = false
    var durable = false
    var plain = false
    var monitoring: Int?

    private static let usage =
        "USAGE: lockstep-demo [--members N] [--seconds N] [--callers N] [--kill | --durable | --monitoring PORT] [--plain]"
    private static let help = """
        Watch several processes keep one actor equal.

        \(usage)

          --members N   How many processes to start, 1 to 64 (3).
          --seconds N   How long they call (5).
          --callers N   How many tasks call at the same time, in each process (16).
          --kill        Kill a process with -9 each second, and start another in its place.
          --durable     Keep the actor on disk, kill all processes at once each second, and start them again.
          --monitoring PORT
                        Serve a live page and metrics at localhost: the first process at PORT, the next at PORT + 1.
          --plain       Print plain lines instead of a live display.
          -h, --help    Print this.

        The processes find each other, share one inventory, and change it from many tasks at once. At the end the copies are
        compared. The exit code is 0 if all are equal and every call was answered.

        To see a failure, end a process with 'kill -9' while it runs: its number is in the output. With --kill or
        --durable, every update that was answered must in the end be on every copy exactly once.

        """

    /// Reads the arguments of the program.
    ///
    /// - Throws: `ProgramExit`, after it has printed the help or the error.
    init(_ words: some Collection<String>) throws(ProgramExit) {
        do {
            try read(words)
            if kill, durable { throw ProgramFailure("--durable cannot be combined with --kill. Choose one.") }
            let mode = kill ? " with --kill" : durable ? " with --durable" : ""
            // With at least three members, a majority survives the loss of one.
            try Self.check(members, in: mode.isEmpty ? 1...64 : 3...16, named: "--members\(mode)")
            try Self.check(seconds, in: 1...86_400, named: "--seconds")
            try Self.check(callers, in: 1...(mode.isEmpty ? 1024 : Fleet.callersMax), named: "--callers\(mode)")
            if let monitoring {
                guard mode.isEmpty else { throw ProgramFailure("--monitoring cannot be combined\(mode). Choose one.") }
                try Self.check(monitoring, in: 1...65_536 - members, named: "--monitoring")
            }
        } catch let exit as ProgramExit {
            throw exit
        } catch {
            Terminal.writeError("Error: \(error)\n\(Self.usage)")
            throw ProgramExit(code: EX_USAGE)
        }
    }

    private mutating func read(_ words: some Collection<String>) throws {
        var rest = Array(words)[...]
        while let word = rest.popFirst() {
            switch word {
            case "--members": members = try Self.number(word, rest.popFirst())
            case "--seconds": seconds = try Self.number(word, rest.popFirst())
            case "--callers": callers = try Self.number(word, rest.popFirst())
            case "--kill": kill = true
            case "--durable": durable = true
            case "--monitoring": monitoring = try Self.number(word, rest.popFirst())
            case "--plain": plain = true
            case "-h", "--help":
                Terminal.write(Self.help)
                throw ProgramExit(code: 0)
            default: throw ProgramFailure("Unknown option '\(word)'")
            }
        }
    }

    private static func number(_ name: String, _ text: String?) throws -> Int {
        guard let number = text.flatMap({ Int($0) }) else { throw ProgramFailure("\(name) needs a number.") }
        return number
    }

    private static func check(_ value: Int, in range: ClosedRange<Int>, named name: String) throws {
        guard !range.contains(value) else { return }
        throw ProgramFailure("\(name) must be from \(range.lowerBound) to \(range.upperBound), not \(value).")
    }
}
